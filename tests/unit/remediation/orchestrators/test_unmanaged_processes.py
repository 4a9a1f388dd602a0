"""Real processes that no manager owns."""

import socket
import subprocess
import sys
import time
from contextlib import contextmanager

from engine.config.discovery.capabilities import binding_of, supported_actions
from engine.config.discovery.settings_text import services_text
from engine.integrations.process import find
from engine.integrations.process.read import ProcessReader

SERVER = "s = socket.create_server(('127.0.0.1', int(sys.argv[1])))"
STORE = f"open('/proc/self/comm', 'w').write('redis-server'); {SERVER}"
CLIENT = "s = socket.create_connection(('127.0.0.1', int(sys.argv[1])))"


@contextmanager
def running(script, code, *words):
    script.write_text(f"import socket, sys\n{code}\nprint(flush=True)\nsys.stdin.read()")
    argv = [sys.executable, script, *words]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process.pid


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return str(server.getsockname()[1])


def scan(pid, later_s=0):
    return find.find_processes([pid], int(time.time() + later_s) * 1_000)


async def test_a_listener_is_reported_gone_and_recognised_after_a_restart(tmp_path):
    port, reader = free_port(), ProcessReader()
    with running(tmp_path / "shop.py", SERVER, port) as pid:
        (service,) = scan(pid).services
        bindings = {"a": binding_of(service.resource)}
        assert (await reader.poll(bindings))["a"].pid == pid
    assert not (await reader.poll(bindings))["a"].alive
    with running(tmp_path / "shop.py", SERVER, port, "--verbose") as pid:
        assert (await reader.poll(bindings))["a"].pid == pid
    assert (service.name, supported_actions(service.resource)) == (f"shop-{port}", ())


async def test_a_stores_client_is_a_service_once_it_has_lasted_and_keeps_its_secret(tmp_path):
    port = free_port()
    with (
        running(tmp_path / "store.py", STORE, port),
        running(tmp_path / "mailer.py", CLIENT, port, "hunter2") as pid,
    ):
        assert [it.reason for it in scan(pid).omissions] == [find.SHORT_LIVED]
        (service,) = scan(pid, 120).services
        assert (await ProcessReader().poll({"a": binding_of(service.resource)}))["a"].pid == pid
    assert 'script = "mailer.py"' in services_text([service], [])
    assert "hunter2" not in repr(service)


def test_a_listener_on_a_random_port_is_omitted(tmp_path):
    with running(tmp_path / "editor.py", SERVER, "0") as pid:
        assert [it.reason for it in scan(pid).omissions] == [find.RANDOM_PORT]
