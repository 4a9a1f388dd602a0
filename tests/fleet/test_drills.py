"""One drill of each kind through the command line: its output, its proofs and its secrecy."""

import json
import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec
import pytest

from chaos.drill.measurement import RunRecord
from engine.cli.admin.verify import VerificationFailed, verify
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import Seal
from engine.consensus.ledger.export import Export
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Signer
from engine.core.types import LedgerEntry
from tests.fleet.commands import ROOT, command, environment
from tests.in_process import run_main
from tests.ledgers import read_any, write_export
from tests.processes import descendants, naming, read

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.timeout(520)]

EXPERIMENTS = ("kill-payments", "bad-deploy", "quiet")
SECRETS = (b"kill-payments", b"bad-deploy")
DIAGNOSED_FAULT_KIND = b"bad-deploy"
"""A fault kind that is also a diagnosis, so agents may store and log it."""
KNOWN_BY_DIAGNOSIS = ("agents", "actuator", "engine")
SCAN_EVERY_S = 1.0
NUMBER = (int, float)
FIELDS: Mapping[str, tuple[type, ...]] = {
    "experiment": (str,),
    "policy": (str,),
    "against_swarm": (str, type(None)),
    "seed": (int,),
    "target": (str, type(None)),
    "took_effect": (bool,),
    "impact_s": (*NUMBER, type(None)),
    "detect_s": (*NUMBER, type(None)),
    "diagnose_s": (*NUMBER, type(None)),
    "decide_s": (*NUMBER, type(None)),
    "act_s": (*NUMBER, type(None)),
    "recover_s": (*NUMBER, type(None)),
    "recovered": (bool,),
    "fault_present_at_recovery": (bool, type(None)),
    "diagnosis_right": (bool, type(None)),
    "actions": (list,),
    "undone": (bool,),
    "certificate_verified": (bool, type(None)),
    "orders_acknowledged": (int,),
    "orders_lost": (int,),
    "needless_actions": (int,),
    "handed_over": (bool,),
    "ledger": (str, type(None)),
}


class Spy(threading.Thread):
    """A thread that reads everything visible to other processes during a drill."""

    def __init__(self, pid: int) -> None:
        super().__init__()
        self.pid = pid
        self.found: set[str] = set()
        self.scanned: set[str] = set()
        self.over = threading.Event()

    def run(self) -> None:
        while not self.over.wait(SCAN_EVERY_S):
            directories = self._scan_processes()
            for directory in directories:
                self._scan_files(directory)

    def _scan_processes(self) -> set[Path]:
        directories: set[Path] = set()
        for pid in {self.pid} | descendants(self.pid):
            process = Path(f"/proc/{pid}")
            words = read(process / "cmdline")
            files = b"\n".join(_names(process / "fd"))
            self._note(f"arguments of {words[-60:]!r}", words)
            self._note(f"environment of {words[-60:]!r}", read(process / "environ"))
            self._note(f"open files of {words[-60:]!r}", files)
            for word in words.split(b"\0"):
                path = Path(word.decode(errors="replace"))
                if path.name.startswith("incident-commander-") and path.is_dir():
                    directories.add(path)
        return directories

    def _scan_files(self, directory: Path) -> None:
        # os.walk skips a directory that is deleted during the walk, but Path.rglob raises.
        for parent, directories, files in os.walk(directory):
            # Skip PostgreSQL's data pages, which hold orders. All other logs and files are checked.
            directories[:] = [name for name in directories if name not in {"base", "pg_wal"}]
            self._scan_names(directory, [Path(parent, name) for name in (*directories, *files)])

    def _scan_names(self, directory: Path, paths: list[Path]) -> None:
        for path in paths:
            self._note(f"name {path.name}", str(path).encode())
            try:
                if path.is_file() and path.stat().st_size < 4 << 20:
                    inside = path.relative_to(directory)
                    content = read(path)
                    if inside.parts[0] in KNOWN_BY_DIAGNOSIS:
                        content = content.replace(DIAGNOSED_FAULT_KIND, b"")
                    self._note(f"file {inside}", content)
            except OSError:
                continue

    def _note(self, where: str, content: bytes) -> None:
        self.scanned.add(where.split(" ")[0])
        if any(secret in content for secret in SECRETS):
            self.found.add(where)


def _names(directory: Path) -> Iterator[bytes]:
    try:
        for link in directory.iterdir():
            yield str(link.readlink()).encode()
    except OSError:
        return


class Drills:
    """The three drills that all tests in this file share."""

    def __init__(self, directory: Path) -> None:
        self.state = directory / "state"
        report = directory / "figures.json"
        words = ("lab", "drill", *EXPERIMENTS, "--seed", "2", "--cap", "120", "--json", str(report))
        began_s = time.monotonic()
        process = subprocess.Popen(
            command(*words), cwd=ROOT, env=environment(self.state), stdout=subprocess.PIPE
        )
        self._until_concealed(process.pid)
        self.spy = Spy(process.pid)
        self.spy.start()
        try:
            self.output = process.communicate(timeout=500)[0].decode()
        finally:
            self.spy.over.set()
            self.spy.join()
        self.code = process.returncode
        self.took_s = time.monotonic() - began_s
        self.report: dict[str, Any] = json.loads(report.read_bytes())
        self.runs: list[dict[str, Any]] = self.report["runs"]

    @staticmethod
    def _until_concealed(pid: int) -> None:
        end = time.monotonic() + 10
        while b"--concealed" not in read(Path(f"/proc/{pid}/cmdline")):
            assert time.monotonic() < end, "the command never concealed what it was asked"
            time.sleep(0.005)

    def ledger(self, experiment: str) -> Path:
        (run,) = (run for run in self.runs if run["experiment"] == experiment)
        return Path(run["ledger"])


@pytest.fixture(scope="module")
def drills(tmp_path_factory: pytest.TempPathFactory) -> Drills:
    return Drills(tmp_path_factory.mktemp("drills"))


# --- output ---------------------------------------------------------------------------------------


def test_every_drill_passes_and_the_command_reports_it(drills: Drills) -> None:
    assert drills.code == 0, drills.output
    assert [run["experiment"] for run in drills.runs] == list(EXPERIMENTS)
    assert drills.output.count("✓ passed") == len(EXPERIMENTS)
    assert drills.report["machine"]["cores"] >= 1


def test_every_run_has_every_field_with_its_type(drills: Drills) -> None:
    for run in drills.runs:
        wrong = {
            name: run.get(name, "missing")
            for name, types in FIELDS.items()
            if name not in run or type(run[name]) not in types
        }
        assert wrong == {}
        msgspec.convert(run, RunRecord)


def test_faults_are_detected_and_fixed_without_losing_an_order(drills: Drills) -> None:
    for run in drills.runs[:2]:
        assert 0 < run["detect_s"] <= run["decide_s"] <= run["act_s"], run
        # A process's exit can be detected before the first request fails.
        assert 0 <= run["impact_s"] <= run["act_s"], run
        assert run["recovered"], run
        assert run["recover_s"] > run["impact_s"]
        assert not run["fault_present_at_recovery"]
        assert run["certificate_verified"]
        assert run["undone"]
        assert (run["orders_lost"], run["needless_actions"]) == (0, 0)
        assert run["orders_acknowledged"] > 50
        assert [action["outcome"] for action in run["actions"]] == ["done"]


def test_where_nothing_is_broken_nothing_is_done(drills: Drills) -> None:
    quiet = drills.runs[2]

    assert quiet["target"] is None
    assert quiet["actions"] == []
    assert quiet["needless_actions"] == 0
    assert not quiet["handed_over"]
    assert quiet["impact_s"] is None


# --- secrecy --------------------------------------------------------------------------------------


def test_no_process_or_file_reveals_the_injected_fault(drills: Drills) -> None:
    assert drills.spy.scanned == {"arguments", "environment", "open", "name", "file"}
    assert drills.spy.found == set()


def test_no_drill_process_is_left(drills: Drills) -> None:
    for experiment in EXPERIMENTS:
        directory = drills.ledger(experiment).parent.name
        assert naming(str(directory)) == set()


# --- proofs ---------------------------------------------------------------------------------------


def checks(path: Path, keys: Path) -> list[str]:
    return list(verify(path, keys))


def main_verify(drills: Drills, *words: str) -> subprocess.CompletedProcess[str]:
    with patch.dict(os.environ, XDG_STATE_HOME=str(drills.state)):
        return run_main("admin", "verify", *words)


def test_every_ledger_verifies_and_so_does_its_canonical_export(drills: Drills) -> None:
    for run in drills.runs:
        ledger = Path(run["ledger"])
        export = ledger.with_name("export.jsonl")

        exported = main_verify(drills, "--export", str(export), str(ledger))
        again = main_verify(drills, "--export", str(export) + ".2", str(export))

        assert exported.returncode == again.returncode == 0, exported.stdout + again.stdout
        assert export.read_bytes() == Path(f"{export}.2").read_bytes()
        found = re.search(r"(\d+) incidents, (\d+) certificates", exported.stdout)
        assert found is not None, exported.stdout
        # On a busy machine, requests may fail again and open an extra incident without an action.
        assert int(found[1]) >= int(found[2]) == len(run["actions"])


def attack(drills: Drills, name: str) -> tuple[Genesis, Sequence[LedgerEntry], Seal | None]:
    """Return a real ledger tampered with as an attacker might, with all chain digests recomputed."""
    found = read_any(drills.ledger("kill-payments"))
    other = read_any(drills.ledger("bad-deploy"))
    assert isinstance(found, Export)
    assert isinstance(other, Export)
    genesis, entries, seal = found.genesis, list(found.entries), found.seal
    third = entries[2]
    match name:
        case "a byte changed":
            batch = bytearray(third.batch[0])
            batch[len(batch) // 2] ^= 1
            entries[2] = msgspec.structs.replace(third, batch=(bytes(batch), *third.batch[1:]))
        case "a submission taken out":
            entries[2] = msgspec.structs.replace(third, batch=())
        case "the end cut off":
            del entries[-3:]
        case "the end cut off with its seal":
            del entries[-3:]
            seal = None
        case "the beginning cut off":
            del entries[:2]
        case "the beginning cut off and numbered anew":
            entries = [
                msgspec.structs.replace(entry, sequence_number=number)
                for number, entry in enumerate(entries[2:], 1)
            ]
        case "two batches swapped":
            entries[2] = msgspec.structs.replace(third, batch=entries[3].batch)
            entries[3] = msgspec.structs.replace(entries[3], batch=third.batch)
        case "a key replaced":
            agents = list(genesis.agents)
            forged = Ed25519Signer.generate().public_key
            agents[1] = msgspec.structs.replace(agents[1], public_key=forged)
            genesis = msgspec.structs.replace(genesis, agents=tuple(agents))
        case "another cluster's certificate":
            entries[2] = msgspec.structs.replace(third, commits=other.entries[2].commits)
        case "another cluster's entry":
            entries[2] = other.entries[2]
        case "another cluster's seal":
            seal = other.seal
        case _:
            raise AssertionError(name)
    return genesis, entries, seal


@pytest.mark.parametrize(
    "name",
    [
        "a byte changed",
        "a submission taken out",
        "the end cut off",
        "the end cut off with its seal",
        "the beginning cut off",
        "the beginning cut off and numbered anew",
        "two batches swapped",
        "a key replaced",
        "another cluster's certificate",
        "another cluster's entry",
        "another cluster's seal",
    ],
)
def test_a_real_ledger_is_refused_after_any_attack(
    drills: Drills, tmp_path: Path, name: str
) -> None:
    original = drills.ledger("kill-payments").parent
    for file in ("genesis.json", "policy.toml", "fleet.toml"):
        shutil.copyfile(original / file, tmp_path / file)
    forged = tmp_path / "forged.jsonl"
    write_export(forged, *attack(drills, name))

    with pytest.raises((VerificationFailed, Malformed)):
        checks(forged, tmp_path / "genesis.json")


def test_a_ledger_with_a_replaced_key_fails_even_with_the_attackers_keys(
    drills: Drills, tmp_path: Path
) -> None:
    original = drills.ledger("kill-payments").parent
    for file in ("policy.toml", "fleet.toml"):
        shutil.copyfile(original / file, tmp_path / file)
    genesis, entries, seal = attack(drills, "a key replaced")
    genesis_file.write(genesis, tmp_path / "genesis.json")
    write_export(tmp_path / "forged.jsonl", genesis, entries, seal)

    with pytest.raises((VerificationFailed, Malformed)):
        checks(tmp_path / "forged.jsonl", tmp_path / "genesis.json")
    refused = main_verify(drills, str(tmp_path / "forged.jsonl"))
    assert refused.returncode == 1
    assert refused.stdout.startswith("FALSE")
    assert len(refused.stderr.strip().splitlines()) == 1
