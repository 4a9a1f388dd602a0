"""A printed repair admits one user, takes nobody's access away and outlasts a restart."""

import os
import random
import subprocess
from functools import partial
from pathlib import Path

import pytest

from engine.integrations.systemd import walk_starts
from engine.observe.host.as_user import holds_for
from engine.observe.host.users import NOBODY, User
from engine.observe.walk.read import barriers
from engine.observe.walk.repairs import access_repair
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = [
    test_walks.pytestmark,
    pytest.mark.programs("setfacl"),
]
MEMBER, NAMED = User(4_001, 4_001), User(4_002, 4_002)


@pytest.fixture
def sock(machine):  # noqa: F811
    return Path(machine.upstream.path)


def repair(sock, server="", **unit):
    found = barriers.read_barriers(os.getpid(), NOBODY, str(sock), unit)
    return access_repair(found, "app.service", server)


def permissions_of(path):
    pairs = ((user, it) for user in (NOBODY, MEMBER, NAMED) for it in (os.R_OK, os.W_OK, os.X_OK))
    return {(user, it) for user, it in pairs if holds_for(user, partial(os.access, path, it))}


@pytest.mark.parametrize("has_setfacl", [True, False])
def test_a_repair_changes_only_the_callers_right_to_enter(sock, monkeypatch, has_setfacl):
    if not has_setfacl:
        monkeypatch.setattr(barriers, "SYSTEM_PATH", "/nonexistent")
    rng, directory, repaired = random.Random(5), sock.parent, 0
    for _ in range(16):
        acl = rng.choice(["-b", "-b", f"-bm u:{NAMED.uid}:rw", f"-bm u:{NAMED.uid}:rwx"])
        subprocess.run(["setfacl", *acl.split(), directory], check=True)
        os.chown(directory, 0, MEMBER.gid)
        directory.chmod(rng.choice([0o700, 0o700, 0o770, 0o754, 0o2750]))
        if command := repair(sock).command:
            before, repaired = permissions_of(directory), repaired + 1
            subprocess.run(command, shell=True, check=True)
            assert permissions_of(directory) == before | {(NOBODY, os.X_OK)}, command
    assert repaired


def test_one_repair_opens_every_barrier_on_the_way(sock):
    os.utime(sock, (0, 0))
    for it in (sock, sock.parent, sock.parent.parent):
        it.chmod(0o700)
    subprocess.run(repair(sock).command, shell=True, check=True)
    assert holds_for(NOBODY, partial(os.access, sock, os.W_OK))


def test_a_socket_that_its_server_creates_closed_gets_the_setting(sock):
    sock.chmod(0o600)
    os.utime(sock)
    command, advice = repair(sock, "php8.3-fpm")
    assert (command, "listen.acl_users" in advice) == ("", True)


@pytest.mark.parametrize("mode", ["0755", "0750"])
def test_a_directory_that_systemd_closes_again_gets_a_lasting_entry(
    sock, monkeypatch, tmp_path, mode
):
    sock.parent.chmod(0o700)
    monkeypatch.setattr(barriers, "MANAGED_DIRECTORIES", {"Runtime": str(sock.parent.parent)})
    command = repair(sock, RuntimeDirectory="run", RuntimeDirectoryMode=mode).command
    assert ("ExecStartPost" in command) is (mode == "0750")
    monkeypatch.setattr(barriers, "TMPFILES", (tmp_path,))
    (tmp_path / "app.conf").write_text(f"# Sockets\n d {sock.parent} {mode} root root\n")
    assert ("tmpfiles.d" in repair(sock).command) is (mode == "0750")


def test_another_users_link_to_a_private_socket_gets_no_repair(sock):
    sock.parent.chmod(0o700)
    (own := sock.parent.with_name("own")).mkdir()
    (own / "app.sock").symlink_to(sock)
    assert repair(own / "app.sock").command
    os.chown(own, *MEMBER[:2])
    assert not repair(own / "app.sock").command


def test_no_start_is_printed_that_would_stop_another_service(monkeypatch):
    for state in ("active", "inactive"):
        monkeypatch.setattr(walk_starts, "read_unit", {"new.service": {"ActiveState": state}}.get)
        found = walk_starts.start_repair(
            "old.service", {"Conflicts": "shutdown.target new.service"}, ""
        )
        assert bool(found.command) is (state == "inactive")
