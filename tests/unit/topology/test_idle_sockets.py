"""The map has an idle connection to a Unix socket that only a service's own settings name."""

import subprocess
import sys

import pytest

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.mapping.read import settings
from engine.observe.checks.mapping.read.services import ServiceReader, SocketSample
from engine.observe.topology.builder import MapMemory, build_map
from engine.observe.topology.model import Host

LISTEN = "import socket as s, sys; it = s.socket(s.AF_UNIX); it.bind(sys.argv[1]); it.listen(); print(flush=True); input()"


@pytest.mark.parametrize(
    ("name", "text", "is_connected"),
    [
        ("main.cf", "to = unix:store", True),
        ("main.cf", "to = unix:absent", False),
        ("main.cf.bak", "to = unix:store", False),
        ("available.d/a.conf", "to = unix:store", False),
    ],
)
def test_only_an_active_file_and_a_real_listener_make_a_connection(
    tmp_path, monkeypatch, name, text, is_connected
):
    monkeypatch.setattr(settings, "SETTINGS_DIRECTORY", str(tmp_path / "etc"))
    (path := tmp_path / "etc/mailer" / name).parent.mkdir(parents=True)
    path.write_text(text)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "cwd": tmp_path}
    with (
        subprocess.Popen([sys.executable, "-c", LISTEN, tmp_path / "store"], **pipes) as store,
        subprocess.Popen(["cat"], **pipes) as mailer,
    ):
        store.stdout.readline()
        targets = [
            ServiceTarget(name=key, kind="http", pids=(it.pid,))
            for key, it in {"mailer": mailer, "store": store}.items()
        ]
        readings, network = ServiceReader().read(targets, SocketSample(targets), (), 0)
        store.communicate(b"\n")
    found = build_map(readings, network, Host("a"), (), MapMemory(), 0).system_map
    assert [(it.caller, it.callee) for it in found.connections] == [
        ("mailer", "store")
    ] * is_connected
    assert not found.externals
