"""Stores recorded inspections as test cases, and replays them as ``inspect --replay`` does.

``python -m tests.inspections.cases FLEET [FILE...]`` adds the files to the cases of a fleet, and
writes their conclusions as the expected ones. Without files, it does so for all cases of the fleet.
The recordings of one fleet are much alike, so they share one archive.
"""

import io
import json
import lzma
import multiprocessing
import sys
import tarfile
import tempfile
from pathlib import Path

from engine.agents.recording.inspection_file import read_inspection
from engine.server.recorded_inspection import outline, replay_inspection

HERE = Path(__file__).parent
ARCHIVE = "recordings.tar.xz"


def stored(fleet):
    """Return the content of each recording of a fleet by its name."""
    if not (HERE / fleet / ARCHIVE).exists():
        return {}
    with tarfile.open(HERE / fleet / ARCHIVE) as archive:
        return {it.name.removesuffix(".json"): archive.extractfile(it).read() for it in archive}


def store(fleet, recordings):
    (HERE / fleet).mkdir(exist_ok=True)
    with tarfile.open(HERE / fleet / ARCHIVE, "w:xz", preset=8) as archive:
        for name, content in sorted(recordings.items()):
            member = tarfile.TarInfo(f"{name}.json")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))


def _replayed(content):
    with tempfile.NamedTemporaryFile() as file:
        Path(file.name).write_bytes(content)
        replay = replay_inspection(read_inspection(Path(file.name)))
    return {
        "outline": [it.replace(" /home/", " ~") for it in outline(replay.inspection)],
        "gaps": replay.gaps,
        "differences": replay.differences,
    }


def replay_all(recordings):
    """Replay each recording in a process of its own, because the observers have caches."""
    with multiprocessing.get_context("fork").Pool(1, maxtasksperchild=1) as pool:
        return dict(zip(recordings, pool.map(_replayed, recordings.values(), 1), strict=True))


def accept(fleet, *files):
    added = {
        Path(it).name.removesuffix(".json.xz"): lzma.decompress(Path(it).read_bytes())
        for it in files
    }
    if added:
        store(fleet, stored(fleet) | added)
    for name, result in replay_all(added or stored(fleet)).items():
        (HERE / fleet / f"{name}.txt").write_text("".join(f"{it}\n" for it in result["outline"]))
        sys.stdout.writelines(f"{name}: {it}\n" for it in (*result["differences"], *result["gaps"]))


if __name__ == "__main__":
    if sys.argv[1] == "--print":
        json.dump(replay_all(stored(sys.argv[2])), sys.stdout)
    else:
        accept(*sys.argv[1:])
