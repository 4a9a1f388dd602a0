"""A packet(7) socket that receives copies of the packets that its filter selects. It sends nothing."""

import ctypes
import errno
import mmap
import os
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
_SLOTS = 32
"""The packets of one call of recvmmsg(2). ``socket.recvmsg`` needs two system calls for each."""
_MESSAGE, _VECTOR = struct.Struct("PIPNPNi0PI0P"), struct.Struct("PN")
"""struct mmsghdr, which ends with the received length, and struct iovec."""
# A slot holds a struct iovec, a struct sockaddr_ll, the control message and the packet.
_ADDRESS_AT, _CONTROL_AT, _DATA_AT = 16, 80, 128
_TYPE_AT, _STAMP_AT = _ADDRESS_AT + 10, _CONTROL_AT + socket.CMSG_LEN(0)
_receive = ctypes.CDLL(None, use_errno=True).recvmmsg


class PacketTap:
    """The selected packets of all interfaces in one network namespace, which it keeps alive."""

    def __init__(self, pid: int, program: bytes, max_bytes: int) -> None:
        """Listen in the network of process ``pid``, for up to ``max_bytes`` of each packet.

        ``program`` is a classic BPF filter.

        Raises:
            OSError: The process is gone, or this one lacks CAP_NET_RAW or may not enter its network.
        """
        slot_bytes = _DATA_AT + max_bytes
        self._slots = mmap.mmap(-1, _SLOTS * slot_bytes, mmap.MAP_PRIVATE)
        self._starts = range(0, len(self._slots), slot_bytes)
        base, self._messages = ctypes.addressof(ctypes.c_char.from_buffer(self._slots)), b""
        for start in self._starts:
            at = base + start
            _VECTOR.pack_into(self._slots, start, at + _DATA_AT, max_bytes)
            address = at + _ADDRESS_AT, _CONTROL_AT - _ADDRESS_AT
            control = at + _CONTROL_AT, _DATA_AT - _CONTROL_AT
            self._messages += _MESSAGE.pack(*address, at, 1, *control, 0, 0)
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
            self.read()  # Discard what arrived before the filter.
        except OSError:
            self.close()
            raise

    def set_filter(self, program: bytes) -> None:
        """Replace the filter, or raise ``OSError``."""
        code = ctypes.create_string_buffer(program)
        reference = struct.pack("HP", len(program) // _INSTRUCTION_BYTES, ctypes.addressof(code))
        self._socket.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, reference)

    def read(self) -> tuple[list[tuple[bytes, bytes, bool]], int]:
        """Return the waiting packets, and the number that the kernel has dropped since the last call.

        Each has its bytes from the IP header on, its time as two native 64-bit numbers of seconds
        and microseconds, and whether it was outgoing.
        """
        packets: list[tuple[bytes, bytes, bool]] = []
        slots, count = self._slots, _SLOTS
        while count == _SLOTS and len(packets) < MAX_PACKETS:
            messages = ctypes.create_string_buffer(self._messages, len(self._messages))
            count = _receive(self._socket.fileno(), messages, _SLOTS, 0, None)
            if count < 0 and (code := ctypes.get_errno()) != errno.EAGAIN:
                raise OSError(code, os.strerror(code))
            received = _MESSAGE.iter_unpack(messages.raw)
            for at, message in zip(self._starts[: max(0, count)], received, strict=False):
                data = slots[at + _DATA_AT : at + _DATA_AT + message[-1]]
                stamp = slots[at + _STAMP_AT : at + _STAMP_AT + 16]
                packets.append((data, stamp, slots[at + _TYPE_AT] == socket.PACKET_OUTGOING))
        if not packets:
            return packets, 0
        _, dropped = struct.unpack("II", self._socket.getsockopt(_PACKET_LEVEL, _STATISTICS, 8))
        return packets, dropped

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()
