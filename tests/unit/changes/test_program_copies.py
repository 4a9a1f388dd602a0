"""The limits of the copies of executables."""

import hashlib
import os

from engine.observe.changes.read.files import FileReader
from engine.observe.changes.read.host.programs import program_part
from engine.observe.changes.store import program_copies
from engine.observe.changes.store.program_copies import ProgramCopies


def release(copies, program, content):
    program.write_bytes(content)
    for old in program.parent.glob("copies/*/*"):  # File times have steps of up to 10 ms.
        os.utime(old, (0, old.stat().st_mtime - 10))
    return copies.keep(str(program), hashlib.sha256(content).hexdigest())


def kept(tmp_path):
    return sorted(it.read_bytes() for it in tmp_path.glob("copies/*/*"))


def test_only_the_newest_versions_of_a_program_are_kept(tmp_path):
    copies = ProgramCopies(tmp_path / "copies", 1000)
    for version in (b"1", b"2", b"3", b"1", b"4"):
        copy = release(copies, tmp_path / "shop", version)

    assert kept(tmp_path) == [b"1", b"3", b"4"]
    assert copy.stat().st_mode & 0o777 == 0o600


def test_the_size_limit_never_takes_the_last_copy_of_a_program(tmp_path):
    copies = ProgramCopies(tmp_path / "copies", 10)
    release(copies, tmp_path / "a", b"a1a")
    release(copies, tmp_path / "a", b"a2a")

    assert release(copies, tmp_path / "b", b"too large") is None
    assert kept(tmp_path) == [b"a1a", b"a2a"]
    assert release(copies, tmp_path / "b", b"b1b1b1") is not None
    assert kept(tmp_path) == [b"a2a", b"b1b1b1"]


def test_no_copy_is_made_of_another_version_or_on_a_nearly_full_disk(tmp_path, monkeypatch):
    copies, program = ProgramCopies(tmp_path / "copies", 1000), tmp_path / "shop"
    program.write_bytes(b"still being written")
    assert copies.keep(str(program), hashlib.sha256(b"still").hexdigest()) is None

    monkeypatch.setattr(program_copies, "FREE_SHARE", 1)
    monkeypatch.setattr(program_copies, "MIN_FREE_BYTES", 1 << 60)
    assert release(copies, program, b"1") is None
    assert kept(tmp_path) == []


def test_a_setuid_program_is_recorded_but_not_offered_for_an_undo(tmp_path, monkeypatch):
    monkeypatch.setattr(program_copies, "MIN_FREE_BYTES", 0)
    copies, program = ProgramCopies(tmp_path / "copies", 1000), tmp_path / "shop"
    program.write_bytes(b"\x7fELF\0\xff")
    for mode, is_restorable in ((0o4755, False), (0o755, True)):
        program.chmod(mode)
        part = program_part("shop", str(program), FileReader(), copies)
        assert bool(part.restore) == is_restorable
