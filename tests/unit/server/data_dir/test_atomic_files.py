"""Files and directories are replaced atomically, so a reader never sees a partial one."""

import stat
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.core import signing
from engine.core.io import shared_files
from engine.core.io.files import PRIVATE, atomic_directory, replace_file


@pytest.mark.parametrize("data", ["né\n", "né\n".encode(), (b"n", "é\n".encode())])
@pytest.mark.parametrize("durable", [False, True])
def test_a_file_is_replaced_by_text_bytes_or_pieces(
    tmp_path: Path, data: str | bytes | tuple[bytes, ...], durable: bool
) -> None:
    path = tmp_path / "file"
    path.write_text("a longer text that was there before")

    replace_file(path, data, durable=durable)

    assert path.read_bytes() == "né\n".encode()
    assert list(tmp_path.iterdir()) == [path]


def test_what_fails_half_way_leaves_the_old_file_alone(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_text("old")

    def pieces() -> Iterator[bytes]:
        yield b"new" * 100_000
        raise ValueError("the rest cannot be told")

    with pytest.raises(ValueError, match="the rest"):
        replace_file(path, pieces())

    assert path.read_text() == "old"
    assert list(tmp_path.iterdir()) == [path]


def test_a_secret_is_never_open_to_others_not_even_while_it_is_written(tmp_path: Path) -> None:
    path = tmp_path / "secret"
    path.touch(mode=0o644)
    seen: set[int] = set()

    def pieces() -> Iterator[bytes]:
        for _ in range(2):
            others = [file for file in tmp_path.iterdir() if file != path]
            seen.update(stat.S_IMODE(file.stat().st_mode) for file in others)
            yield b"secret" * 100_000

    replace_file(path, pieces(), mode=PRIVATE)

    assert seen == {0o600}
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_of_many_writers_at_once_one_wins_whole(tmp_path: Path) -> None:
    path = tmp_path / "file"
    texts = [str(number) * 50_000 for number in range(8)]

    with ThreadPoolExecutor(len(texts)) as pool:
        for _ in range(20):
            list(pool.map(lambda text: replace_file(path, text), texts))
            assert path.read_text() in texts

    assert list(tmp_path.iterdir()) == [path]


def test_a_directory_appears_only_when_it_is_complete(tmp_path: Path) -> None:
    path = tmp_path / "above" / "folder"

    with atomic_directory(path) as scratch:
        (scratch / "file").write_text("all")
        assert not path.exists()

    assert (path / "file").read_text() == "all"
    assert list(path.parent.iterdir()) == [path]


def test_an_unfinished_directory_leaves_nothing(tmp_path: Path) -> None:
    path = tmp_path / "folder"

    def fail() -> None:
        with atomic_directory(path) as scratch:
            (scratch / "file").write_text("half")
            raise ValueError("no more")

    with pytest.raises(ValueError, match="no more"):
        fail()

    assert list(tmp_path.iterdir()) == []


def test_a_key_is_accepted_on_systems_without_file_modes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = signing.Ed25519Signer.load_or_create(tmp_path / "own.key")
    (tmp_path / "own.key").chmod(0o666)  # Windows reports this mode for all files.
    with pytest.raises(signing.KeyFileError, match="other users can read"):
        signing.Ed25519Signer.load(tmp_path / "own.key")

    monkeypatch.setattr(shared_files, "sys", SimpleNamespace(platform="win32"))
    assert signing.Ed25519Signer.load(tmp_path / "own.key").public_key == made.public_key
