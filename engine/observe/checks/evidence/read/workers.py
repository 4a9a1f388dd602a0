"""Reads from ``/proc`` the state of a service's processes and the servers that they wait for."""

import ipaddress
import os
import platform
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress

from engine.core.procfs.stat import ProcessStat
from engine.core.procfs.tcp import TcpSocket, TcpState
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS
from engine.observe.checks.evidence.model import Peer, ProcessState, SocketGroup
from engine.observe.checks.host.read import proc
from engine.observe.host.processes import (
    MAX_DESCRIPTORS,
    local_addresses,
    network_of,
    proc_link,
    proc_path,
    proc_text,
    process_tree,
    socket_inodes,
)
from engine.observe.host.procfs import read_process_stat, read_tcp_sockets
from engine.observe.host.readings import reading
from engine.observe.host.socket_tables import unix_peers

MAX_PROCESSES = 64
MAX_THREADS = 128
MAX_PEERS = 16
MAX_SOCKET_GROUPS = 8
_STATES = {"R": "running", "S": "sleeping", "D": "blocked", "Z": "zombie", "T": "stopped"}
_DESCRIPTOR_TYPES = (
    ("socket:", "socket"),
    ("pipe:", "pipe"),
    (("/memfd:", "/dev/shm/"), "shared memory"),  # noqa: S108 - Only compared.
    ("/dev/", "device"),
    ("/", "file"),
    ("anon_inode:", "event or timer"),
)
_ON_DESCRIPTOR, _POLL = {
    # read, write, connect, sendto, recvfrom and recvmsg; poll, a poll that resumed after a stop, and ppoll.
    "x86_64": ({"0", "1", "42", "44", "45", "47"}, {"7", "219", "271"}),
    "aarch64": ({"63", "64", "203", "206", "207", "212"}, {"73"}),
}.get(platform.machine(), (set[str](), set[str]()))


class _Network:
    """The sockets of one network namespace."""

    def __init__(self, pid: int) -> None:
        self.tcp = {it.inode: it for it in read_tcp_sockets(pid, max_rows=MAX_TCP_ROWS)}
        self.listeners = {
            inode: it.local for inode, it in self.tcp.items() if it.state is TcpState.LISTEN
        }
        self.ports = {port for _, port in self.listeners.values()}
        self.addresses = local_addresses(pid)
        named = [it.split() for it in proc_text(pid, "net/unix").splitlines()[1:]]
        self.unix = {int(it[6]) for it in named if len(it) > 6 and it[6].isdigit()}
        self.unix_servers = {int(it[6]) for it in named if len(it) > 7 and it[6].isdigit()}
        self.unix_peers: dict[int, int] = {}
        with suppress(OSError):
            self.unix_peers = unix_peers(pid)


class WorkerReader:
    """Describes the processes of this machine's services. An instance reads each socket table once."""

    def __init__(self, services: Sequence[ServiceTarget], redact: Callable[[str], str]) -> None:
        """Find the processes and sockets of all ``services``, so that peers can be named."""
        self._redact = redact
        self._networks: dict[int, _Network] = {}
        self._owners: dict[int, str] = {}
        self.pids: dict[str, dict[int, str]] = {}
        """By service: each process, parents first, with its container or an empty string."""
        self.sockets: dict[int, set[int]] = {}
        """The inodes of each process's sockets."""
        mains = {pid for it in services for pid in it.pids}
        for service in services:
            found = [
                (pid, "".join(service.containers[index : index + 1]))
                for index, main in enumerate(service.pids)
                for pid in process_tree(main, skip=mains)
            ]
            self.pids[service.name] = dict(found[:MAX_PROCESSES])
            for pid in self.pids[service.name]:
                self.sockets[pid] = set(socket_inodes(pid))
                self._owners |= dict.fromkeys(self.sockets[pid], service.name)
                self._network(pid)

    def processes(self, service: str) -> tuple[ProcessState, ...]:
        """Return the state of each process of ``service`` that still exists."""
        stats = [it for it in map(read_process_stat, self.pids[service]) if it]
        parents = {it.parent_pid for it in stats}
        return tuple(self._process(it, is_worker=it.pid not in parents) for it in stats)

    def is_client(self, service: str) -> bool:
        """Check whether any process of ``service`` has a connection to a server."""
        networks = ((pid, self._network(pid)) for pid in self.pids[service])
        return any(self._peer(network, it) for pid, network in networks for it in self.sockets[pid])

    def _network(self, pid: int) -> _Network:
        if (key := network_of(pid)) not in self._networks:
            self._networks[key] = _Network(pid)
        return self._networks[key]

    def _process(self, stat: ProcessStat, *, is_worker: bool) -> ProcessState:
        pid = stat.pid
        network, numbers = (
            self._network(pid),
            proc.entries(proc_path(pid, "fd"), MAX_DESCRIPTORS + 1),
        )
        links = (proc_link(pid, f"fd/{it}") for it in numbers[:MAX_DESCRIPTORS])
        targets = list(filter(None, links))
        inodes = sorted({int(it[8:-1]) for it in targets if it.startswith("socket:[")})
        peers = {it: peer for it in inodes if (peer := self._peer(network, it))}
        awaited = (
            _awaited_socket(pid, it) for it in proc.entries(proc_path(pid, "task"), MAX_THREADS)
        )
        accepted = (network.tcp[it] for it in inodes if it in network.tcp and it not in peers)
        return ProcessState(
            pid=pid,
            name=self._redact(stat.name),
            state=_STATES.get(stat.state.upper(), stat.state),
            is_worker=is_worker,
            threads=stat.threads,
            waits_in=proc_text(pid, "wchan").strip().removeprefix("0"),
            waits_for=tuple(peers[it] for it in awaited if it in peers)[:MAX_PEERS],
            connected_to=tuple(dict.fromkeys(peers.values()))[:MAX_PEERS],
            clients=sum(it.state is TcpState.ESTABLISHED for it in accepted),
            descriptors=tuple(Counter(map(_descriptor_type, targets)).most_common()),
            has_more_descriptors=len(numbers) > MAX_DESCRIPTORS,
            sockets=self._socket_groups(network, inodes, peers),
        )

    def _socket_groups(
        self, network: _Network, inodes: Sequence[int], peers: dict[int, Peer]
    ) -> tuple[SocketGroup, ...]:
        """Count sockets by state and server. Accepted connections are counted by their own port."""
        counts = Counter[tuple[str, Peer | None, int]]()
        for inode in inodes:
            if (tcp := network.tcp.get(inode)) is None:
                kind = "Unix" if inode in network.unix else "other (such as UDP or closed TCP)"
                counts[kind, peers.get(inode), 0] += 1
                continue
            state, port = tcp.state.name, tcp.local_port
            if port in network.ports:
                counts[state, None, port] += 1
            else:
                counts[state, peers.get(inode) or self._server(network, tcp), 0] += 1
        return tuple(SocketGroup(n, *key) for key, n in counts.most_common(MAX_SOCKET_GROUPS))

    def _peer(self, network: _Network, inode: int) -> Peer | None:
        """Return the server at the other end of a socket, or None if the socket is not a client's."""
        if (other := network.unix_peers.get(inode)) in network.unix_servers:
            owner = self._owners.get(other or 0)
            return Peer("a Unix socket", owner) if owner else None
        tcp = network.tcp.get(inode)
        if tcp is None or tcp.state not in (TcpState.ESTABLISHED, TcpState.SYN_SENT):
            return None
        if tcp.local_port in network.ports:
            return None
        return self._server(network, tcp)

    def _server(self, network: _Network, tcp: TcpSocket) -> Peer:
        host, port = tcp.remote
        if ipaddress.ip_address(host).is_loopback or host in network.addresses:
            candidates = [network]
        else:
            candidates = [it for it in self._networks.values() if host in it.addresses]
        owners = {
            self._owners.get(listener, "")
            for it in candidates
            for listener, (bound, bound_port) in it.listeners.items()
            if bound_port == port and (bound == host or ipaddress.ip_address(bound).is_unspecified)
        }
        address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        return Peer(address, owners.pop() if len(owners) == 1 else "")


def _descriptor_type(target: str) -> str:
    """Return the type of a descriptor from the target of its link in ``/proc``."""
    kind = next((name for prefix, name in _DESCRIPTOR_TYPES if target.startswith(prefix)), "other")
    return "deleted file" if kind == "file" and target.endswith(" (deleted)") else kind


def _awaited_socket(pid: int, thread: str) -> int:
    """Return the inode of the only socket on which a thread is blocked, or 0."""
    call = proc_text(pid, f"task/{thread}/syscall").split()
    if len(call) < 3:
        return 0
    descriptor = int(call[1], 16)
    if call[0] in _POLL and int(call[2], 16) == 1:
        # A read with a timeout polls one descriptor, whose number is the first field of the argument.
        try:
            descriptor = _number_at(pid, descriptor)
        except OSError, OverflowError:
            return 0
    elif call[0] not in _ON_DESCRIPTOR:
        return 0
    target = proc_link(pid, f"fd/{descriptor}")
    return int(target[8:-1]) if target.startswith("socket:[") else 0


@reading("process.memory_word")
def _number_at(pid: int, address: int) -> int:
    with open(proc_path(pid, "mem"), "rb", buffering=0) as memory:  # noqa: PTH123
        return int.from_bytes(os.pread(memory.fileno(), 4, address), sys.byteorder)
