"""A packet(7) socket that receives copies of the packets that its filter selects. It sends nothing."""

import ctypes
import socket
import struct

from engine.observe.host.namespaces import socket_in_network

BUFFER_BYTES = 2 << 20
"""The kernel doubles this, and uses it only for unread packets. That is room for about 4,000."""
MAX_PACKETS = 8_000
"""The packets of one read. It would otherwise never end during a flood."""
_ATTACH_FILTER, _FORCE_BUFFER, _TIMESTAMP = 26, 33, 63
_PACKET_LEVEL, _STATISTICS = 263, 6
_INSTRUCTION_BYTES = 8
_STAMP_SPACE = socket.CMSG_SPACE(16)


class PacketTap:
    """The selected packets of all interfaces in one network namespace, which it keeps alive."""

    def __init__(self, pid: int, program: bytes) -> None:
        """Listen in the network of process ``pid``. ``program`` is a classic BPF filter.

        Raises:
            OSError: The process is gone, or this one lacks CAP_NET_RAW or may not enter its network.
        """
        protocol = socket.htons(socket.ETH_P_ALL)
        self._socket = socket_in_network(pid, socket.AF_PACKET, socket.SOCK_DGRAM, protocol)
        try:
            self.set_filter(program)
            self._socket.setsockopt(socket.SOL_SOCKET, _TIMESTAMP, 1)
            try:
                self._socket.setsockopt(socket.SOL_SOCKET, _FORCE_BUFFER, BUFFER_BYTES)
            except PermissionError:
                self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            self._socket.setblocking(False)
            self.read(1)  # Discard what arrived before the filter.
        except OSError:
            self.close()
            raise

    def set_filter(self, program: bytes) -> None:
        """Replace the filter, or raise ``OSError``."""
        code = ctypes.create_string_buffer(program)
        reference = struct.pack("HP", len(program) // _INSTRUCTION_BYTES, ctypes.addressof(code))
        self._socket.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, reference)

    def read(self, max_bytes: int) -> tuple[list[tuple[bytes, bytes, bool]], int]:
        """Return the waiting packets, and the number that the kernel has dropped since the last call.

        Each has its bytes from the IP header on, its time as two native 64-bit numbers of seconds
        and microseconds, and whether it was outgoing.
        """
        packets: list[tuple[bytes, bytes, bool]] = []
        receive = self._socket.recvmsg
        try:
            for _ in range(MAX_PACKETS):
                data, ((_, _, stamp),), _, address = receive(max_bytes, _STAMP_SPACE)
                packets.append((data, stamp, address[2] == socket.PACKET_OUTGOING))
        except BlockingIOError:
            if not packets:
                return packets, 0
        _, dropped = struct.unpack("II", self._socket.getsockopt(_PACKET_LEVEL, _STATISTICS, 8))
        return packets, dropped

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()
