"""A test of another user's access gives the answer of a real process of that user."""

import errno
import os
import socket
import subprocess
import tempfile
from functools import partial
from itertools import product
from pathlib import Path

import pytest

from engine.observe.host import as_user, thread_user
from engine.observe.host.access import has_access
from engine.observe.host.as_user import holds_for, may_change, may_read
from engine.observe.host.local import HOST
from engine.observe.host.sockets import Endpoint
from engine.observe.host.users import User
from tests.programs import installed

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can test as another user")
USERS = (User(4_001, 4_001), User(4_002, 4_100), User(4_003, 4_003, (4_100,)), User(4_004, 4_004))


@pytest.fixture
def files(tmp_path):
    tmp_path.chmod(0o755)
    for mode in (0o700, 0o750, 0o711):
        (directory := tmp_path / f"{mode:o}").mkdir()
        os.chown(directory, 4_001, 4_100)
        directory.chmod(mode)
        for bits in (0o600, 0o064, 0o755):
            (file := directory / f"{bits:o}").touch()
            os.chown(file, 4_001, 4_100)
            file.chmod(bits)
    if setfacl := installed("setfacl"):
        subprocess.run([setfacl, "-m", "u:4004:rw", tmp_path / "711/600"], check=False)
    return [str(it.relative_to(tmp_path)) for it in tmp_path.glob("*/*")] + ["711/missing"]


@pytest.mark.parametrize("number", [thread_user._FACCESSAT2, 9_999], ids=["current", "old kernel"])
def test_each_answer_is_that_of_a_process_of_the_user(tmp_path, files, monkeypatch, number):
    monkeypatch.setattr(thread_user, "_FACCESSAT2", number)
    cases = list(product(USERS, files, (os.R_OK, os.W_OK)))
    found = [has_access(*it, str(tmp_path)) for it in cases]
    assert found == [holds_for(user, partial(os.access, *it), str(tmp_path)) for user, *it in cases]
    assert {*found} == {True, False}


def test_the_calling_thread_keeps_its_ids(tmp_path, files):
    groups = os.getgroups()
    assert not has_access(USERS[2], "700/600", os.R_OK, str(tmp_path))
    (own := tmp_path / "700" / "new").touch()
    assert (own.stat().st_uid, own.stat().st_gid, os.getgroups()) == (0, os.getegid(), groups)


@pytest.fixture
def public():
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        Path(name).chmod(0o1777)
        yield Path(name)


def test_reading_and_changing_are_tested_without_a_fork(public, monkeypatch):
    monkeypatch.delattr(os, "fork")
    owner, other, *_ = USERS
    (file := public / "own").touch(0o400)
    os.chown(file, owner.uid, owner.gid)
    inode = file.stat().st_ino
    assert [may_read(it, str(file), inode) for it in (owner, other)] == [True, False]
    assert not may_read(owner, str(file), inode + 1)
    # The sticky bit lets only the owner replace the file.
    assert [may_change(it, str(file)) for it in (owner, other)] == [True, False]
    assert may_change(other, str(public / "new"))
    public.chmod(0o755)
    assert not may_change(owner, str(file))


@pytest.mark.parametrize("has_threads", [True, False], ids=["thread", "unknown processor"])
def test_a_connection_is_tested_with_the_users_rights(public, monkeypatch, has_threads):
    if has_threads:
        monkeypatch.delattr(os, "fork")
    else:
        monkeypatch.setattr(thread_user, "_SETGROUPS", {})

    def errors(**address):
        return [HOST.test_socket(Endpoint(**address), 30, it) for it in USERS[:3]]

    (directory := public / "run").mkdir()
    path = directory / "app.sock"
    assert errors(path=str(path)) == [errno.ENOENT] * 3
    with socket.create_server(str(path), family=socket.AF_UNIX):
        os.chown(path, 0, 4_100)
        path.chmod(0o660)
        assert errors(path=str(path)) == [errno.EACCES, 0, 0]
        directory.chmod(0o700)
        assert errors(path=str(path)) == [errno.EACCES] * 3
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert errors(host="127.0.0.1", port=port) == [0] * 3
    assert errors(host="127.0.0.1", port=port) == [errno.ECONNREFUSED] * 3


def test_the_readable_file_is_the_one_with_the_inode(public, monkeypatch):
    for name, mode in (("open", 0o755), ("closed", 0o700)):
        (public / name).mkdir(mode)
        (public / name / "file").touch(0o644)

    def replace_after(*arguments):
        error = thread_user.error_as(*arguments)
        (public / "open").rename(public / "old")
        (public / "open").symlink_to("closed")
        return error

    monkeypatch.setattr(as_user, "error_as", replace_after)
    assert not may_read(USERS[0], str(public / "open/file"), (public / "closed/file").stat().st_ino)


def test_an_old_kernel_tests_reading_in_a_process(public, monkeypatch):
    monkeypatch.setattr(thread_user, "_FACCESSAT2", 9_999)
    (file := public / "own").touch(0o400)
    os.chown(file, USERS[0].uid, 0)
    assert [may_read(it, str(file), file.stat().st_ino) for it in USERS[:2]] == [True, False]
