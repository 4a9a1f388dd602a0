"""Names are resolved with a process's own files and user."""

import os
import socket
import subprocess
import sys
import threading

import pytest

from engine.observe.host import names
from engine.observe.host.names import ProcessResolver
from engine.observe.host.users import NOBODY

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")


@pytest.fixture
def resolve(tmp_path):
    """A function that resolves ``db`` for a process whose root is ``tmp_path``."""
    tmp_path.chmod(0o755)
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/resolv.conf").write_text("nameserver none\n")
    script = "import os, sys; os.chroot(sys.argv[1]); print(flush=True); sys.stdin.read()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", script, tmp_path], **pipes) as child:
        child.stdout.readline()
        yield lambda: ProcessResolver(child.pid, NOBODY).resolve("db", 60)


def test_the_hosts_file_counts_only_if_the_process_reads_it(resolve, tmp_path):
    (hosts := tmp_path / "etc/hosts").write_text("192.0.2.4 db\n")
    assert resolve().addresses == ("192.0.2.4",)
    hosts.chmod(0o600)
    assert resolve().error == "its user cannot read /etc/hosts"
    hosts.chmod(0o644)
    (tmp_path / "etc/nsswitch.conf").write_text("hosts: dns\n")
    assert resolve().error.endswith("lacks `files`")
    (tmp_path / "etc/nsswitch.conf").write_text("hosts: ldap dns\n")
    assert not resolve().is_certain


@pytest.mark.parametrize(("code", "found"), [(2, ("192.0.2.9",)), (5, ("192.0.2.9",)), (3, ())])
def test_only_nxdomain_keeps_the_next_server_from_being_asked(
    resolve, tmp_path, monkeypatch, code, found
):
    (tmp_path / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n" * 2)
    record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton("192.0.2.9")

    def serve():
        for status in (code, code, 0)[: 2 + len(found)]:
            query, client = server.recvfrom(512)
            header = query[:2] + bytes((0x81, status, 0, 1, 0, not status))
            server.sendto(header + query[8:] + record * (not status), client)

    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        monkeypatch.setattr(names, "DNS_PORT", server.getsockname()[1])
        threading.Thread(target=serve, daemon=True).start()
        assert resolve().addresses == found
