"""A test of another user's access gives the answer of a real process of that user."""

import os
import shutil
import subprocess
from functools import partial
from itertools import product

import pytest

from engine.host import access
from engine.host.access import has_access
from engine.host.as_user import holds_for
from engine.host.users import User

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can test as another user")
USERS = (User(4_001, 4_001), User(4_002, 4_100), User(4_003, 4_003, (4_100,)), User(4_004, 4_004))


@pytest.fixture
def files(tmp_path):
    tmp_path.chmod(0o755)
    for mode in (0o700, 0o750, 0o711):
        (folder := tmp_path / f"{mode:o}").mkdir()
        os.chown(folder, 4_001, 4_100)
        folder.chmod(mode)
        for bits in (0o600, 0o064, 0o755):
            (file := folder / f"{bits:o}").touch()
            os.chown(file, 4_001, 4_100)
            file.chmod(bits)
    if shutil.which("setfacl"):
        subprocess.run(["setfacl", "-m", "u:4004:rw", tmp_path / "711/600"], check=False)
    return [str(it.relative_to(tmp_path)) for it in tmp_path.glob("*/*")] + ["711/missing"]


@pytest.mark.parametrize("number", [access._FACCESSAT2, 9_999], ids=["current", "old kernel"])
def test_each_answer_is_that_of_a_process_of_the_user(tmp_path, files, monkeypatch, number):
    monkeypatch.setattr(access, "_FACCESSAT2", number)
    cases = list(product(USERS, files, (os.R_OK, os.W_OK)))
    found = [has_access(*it, str(tmp_path)) for it in cases]
    assert found == [holds_for(user, partial(os.access, *it), str(tmp_path)) for user, *it in cases]
    assert {*found} == {True, False}


def test_the_calling_thread_keeps_its_ids(tmp_path, files):
    groups = os.getgroups()
    assert not has_access(USERS[2], "700/600", os.R_OK, str(tmp_path))
    (own := tmp_path / "700" / "new").touch()
    assert (own.stat().st_uid, own.stat().st_gid, os.getgroups()) == (0, os.getegid(), groups)
