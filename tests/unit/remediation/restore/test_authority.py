"""Root reads, writes and runs nothing for a service that the service's user could not."""

import asyncio
import os
import struct
import subprocess

import pytest

from engine.integrations.supervisord.binding import Supervisord
from engine.observe.checks.collector import ServiceFiles, ServiceTarget
from engine.observe.host.users import ACL_ATTRIBUTE, User
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.reloading import Reload
from engine.remediation.restore.files import FileRestore
from engine.remediation.restore.validation import passes_test, validate
from tests.unit.changes.test_host_observer import Machine
from tests.unit.host.test_sandbox import needs_sandbox
from tests.unit.remediation.restore.trees import UID, commit, needs_root, shell, snapshot

pytestmark = needs_root


@pytest.fixture
def machine(root):
    shell(root, f"mkdir app etc; chown {UID}:{UID} app")
    found = Machine(root)
    found.unit("ExecStart=/bin/sh")
    yield found
    found.stop()


def start(machine, *arguments, directory="app"):
    """Start the service's process, which stops itself and so needs no child."""
    argv = ("sh", "-c", "kill -STOP $$", *arguments)
    machine.process = subprocess.Popen(
        argv, cwd=machine.root / directory, user=UID, group=UID, extra_groups=[UID + 1]
    )
    os.waitid(os.P_PID, machine.process.pid, os.WSTOPPED)


def edit(machine, name):
    saved = machine.part(name)
    machine.write(name, "EDITED=1\n")
    return PartChange(machine.part(name), saved)


@pytest.mark.parametrize("protection", ["chmod 600 etc/*", "chmod 700 etc"])
def test_a_file_that_the_user_names_but_cannot_read_is_not_copied(machine, protection):
    shell(machine.root, f"echo private | tee etc/a.conf etc/b.conf; {protection}")
    shell(machine.root, "echo include $PWD/etc/b.conf >app/config.conf", UID)
    start(machine, "--config", f"{machine.root}/etc/a.conf")
    for part in map(machine.part, ("etc/a.conf", "etc/b.conf")):
        assert (b"private" in part.content, part.restore) == (False, {})


def test_read_access_through_an_observed_group_shows_a_file_but_permits_no_write(machine, tmp_path):
    shell(machine.root, f"echo 1 >etc/a.conf; chgrp {UID + 1} etc/a.conf; chmod 640 etc/a.conf")
    start(machine, "--config", f"{machine.root}/etc/a.conf")
    change = edit(machine, "etc/a.conf")
    assert (change.part.content, change.part.is_read_only) == (b"1\n", True)
    with pytest.raises(ActionRefusedError, match="may not change"):
        FileRestore(change).apply(tmp_path)


def test_entering_a_checkout_of_root_does_not_make_it_restorable(machine):
    commit(machine.root / "etc")
    start(machine, directory="etc")
    assert machine.part("etc").is_read_only
    machine.unit("ExecStart=/bin/sh", "WorkingDirectory=ROOT/etc")
    assert not machine.part("etc").is_read_only


@pytest.mark.parametrize("name", ["etc/shop.env", "app/.env", "etc/a.conf"])
def test_a_private_file_that_root_names_is_restored_with_its_acl(machine, tmp_path, name):
    machine.write("etc/start.sh", "DIR=ROOT/etc\nexec shop --config $DIR/a.conf\n")
    machine.unit(
        "ExecStart=ROOT/etc/start.sh",
        "EnvironmentFile=ROOT/etc/shop.env",
        "EnvironmentFile=ROOT/app/.env",
    )
    entries = (1, 6, -1), (2, 4, UID + 7), (4, 0, -1), (16, 4, -1), (32, 0, -1)
    acl = b"\2\0\0\0" + b"".join(struct.pack("<HHi", *it) for it in entries)
    os.setxattr(machine.write(name, "A=1\n"), ACL_ATTRIBUTE, acl)
    start(machine, "--config", f"{machine.root}/etc/a.conf")
    before, change = snapshot(machine.root), edit(machine, name)
    FileRestore(change).apply(tmp_path)
    assert (snapshot(machine.root), change.part.is_read_only) == (before, False)


def test_a_link_of_the_user_does_not_block_the_undo_of_a_file_that_root_names(machine):
    machine.write("etc/shop.env", "A=1\n")
    shell(machine.root, "ln -s ../etc/shop.env app/.env", UID)
    start(machine)
    assert machine.part("app/.env").is_read_only
    machine.unit("ExecStart=/bin/sh", "EnvironmentFile=ROOT/etc/shop.env")
    assert not machine.part("app/.env").is_read_only


def test_a_directory_that_is_swapped_for_a_link_redirects_no_write(machine, tmp_path):
    shell(machine.root, "mkdir app/conf; echo 1 >app/conf/a.conf", UID)
    machine.unit("ExecStart=/bin/shop --config ROOT/app/conf/a.conf")
    change = edit(machine, "app/conf/a.conf")
    shell(machine.root, "cp app/conf/a.conf etc; rm -r app/conf; ln -s ../etc app/conf")
    with pytest.raises(ActionRefusedError):
        FileRestore(change).apply(tmp_path)
    assert shell(machine.root, "cat etc/a.conf") == "EDITED=1"


@pytest.fixture
def server(machine):
    """A server whose test passes only for the user and the groups in ``etc/ids``."""
    script = '#!/bin/sh\ntouch ROOT/app/ran-as\n[ "$(id -u) $(id -G)" = "$(cat ROOT/etc/ids)" ]\n'
    machine.write("app/caddy", script).chmod(0o755)
    machine.write("etc/Caddyfile", "one\n")
    machine.unit("ExecStart=ROOT/app/caddy run --config ROOT/etc/Caddyfile")
    return machine


def test_a_server_is_tested_as_its_observed_user_also_after_it_has_crashed(server):
    start(server)
    server.read()
    server.stop()
    change = edit(server, "etc/Caddyfile")
    with pytest.raises(ActionRefusedError, match="rejects"):
        validate([change], [], 60)
    server.write("etc/ids", f"{UID} {UID} {UID + 1}")
    validate([change], [], 60)


@needs_sandbox
def test_the_test_of_an_undo_leaves_no_file(server):
    server.write("etc/ids", f"{UID} {UID}")
    assert passes_test([f"{server.root}/app/caddy"], User(UID, UID), [], 60)
    assert not (server.root / "app/ran-as").exists()


async def test_the_test_before_a_certificate_reload_runs_as_the_server(server):
    shell(server.root, "cp $(command -v sleep) nginx")
    argv = (server.root / "nginx", "600")
    server.process = await asyncio.to_thread(
        subprocess.Popen, argv, user=UID, group=UID, extra_groups=[]
    )
    target = ServiceTarget(name="shop", pids=(server.process.pid,))
    files = ServiceFiles(validate=(f"{server.root}/app/caddy",))
    server.write("etc/ids", f"{UID} {UID}")
    await Reload(Supervisord(f"{server.root}/s.sock", "shop"), target, files).check()


def test_root_runs_no_test_that_another_user_can_change(server):
    server.start("app")
    change = edit(server, "etc/Caddyfile")
    assert change.part.replacement_risks == ("untested-configuration",)
    validate([change], [], 60)
    with pytest.raises(ActionRefusedError, match="not tested as root"):
        passes_test([f"{server.root}/app/caddy"], None, [], 60)
    assert not (server.root / "app/ran-as").exists()


def test_a_repeated_scan_starts_no_process(machine, monkeypatch):
    shell(machine.root, "echo 1 >app/config.conf", UID)
    start(machine)
    machine.read()
    monkeypatch.delattr(os, "fork")
    machine.write("app/output.txt", "The directory has changed.")
    assert machine.read() == {}


@needs_sandbox
def test_a_fix_does_not_rely_on_a_name_that_only_the_sandbox_resolves():
    is_in_sandbox = "test $PPID = 1"
    assert passes_test(["/bin/sh", "-c", is_in_sandbox], None, [], 60)
    script = f"{is_in_sandbox} && getent hosts retired.test"
    assert not passes_test(["/bin/sh", "-c", script], None, [], 60)
