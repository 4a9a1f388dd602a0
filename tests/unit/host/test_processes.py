"""Only regular files are read, and only up to a limit."""

import os

from engine.observe.host.files import regular_text
from engine.observe.host.processes import read_blocks


def test_blocks_end_at_the_limit_or_with_the_file(tmp_path):
    (file := tmp_path / "file").write_bytes(b"abcde")
    assert list(read_blocks(os.getpid(), str(file), 2, 2)) == [b"ab", b"cd"]
    assert list(read_blocks(os.getpid(), str(file), 2, 9)) == [b"ab", b"cd", b"e"]
    assert regular_text(str(file)) == "abcde"


def test_an_empty_file_differs_from_one_that_is_not_read(tmp_path):
    (tmp_path / "empty").touch()
    os.mkfifo(tmp_path / "fifo")
    paths = [f"{tmp_path}/{it}" for it in ("empty", "fifo", "missing", "null\0")]
    assert [regular_text(it) for it in paths] == ["", None, None, None]
    assert [list(read_blocks(os.getpid(), it, 2, 2)) for it in paths] == [[]] * 4
