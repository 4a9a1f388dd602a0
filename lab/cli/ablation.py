"""``main.py bench worth``: disable each decision rule in turn and report which cases get worse."""

import argparse
import hashlib
import importlib.util
import signal
import time
from collections.abc import Mapping, Sequence
from functools import lru_cache, partial
from pathlib import Path
from typing import BinaryIO, NamedTuple

import msgspec

from engine.cli import CommandError
from engine.cli.parallel import spread
from engine.core.codec import Malformed
from lab.evaluation.ablation import recorded, results
from lab.evaluation.ablation.parts import Kind, Part, parts_in
from lab.evaluation.ablation.results import Found, Known
from lab.evaluation.ablation.trials import Cases, Usual, tried, usual

ROOT = Path(__file__).parents[2]
JUDGE = (
    "engine/remediation/orchestrators/kubernetes/diagnose",
    "engine/analysis/diagnosis",
    "engine/analysis/detection",
    "engine/core/stats",
    "engine/telemetry/known_causes.py",
    "engine/telemetry/cause_patterns.py",
    "engine/agents",
)
"""The source files and directories whose rules are tested."""
IN_REPOSITORY = "tests.worth"
"""Module with the built-in test cases. It exists in a checkout but not in an installation."""
TOLD_EVERY_S = 10.0


class _Job(NamedTuple):
    """A worker's job: ablate one part on the given cases, or run a baseline if ``part`` is None."""

    recordings: Path | None
    part: Part | None
    collections: Mapping[str, Mapping[str, float]]


def run(args: argparse.Namespace) -> int:
    """Ablate the selected parts and print the results. Results for unchanged sources are reused.

    Raises:
        CommandError: There are no test cases, or no part matches.
    """
    kept = args.json or Path("worth.jsonl")
    folder = None if args.recordings is None else args.recordings.resolve()
    if folder is not None and not any(folder.rglob("truth/*.json")):
        raise CommandError(
            f"{folder}: no recordings with a truth folder beside them; see docs/senses.md"
        )
    names = [*_collections(folder)]
    if not names:
        raise CommandError("only a checkout has cases of its own: name yours with --recordings DIR")
    wanted = [it for it in _parts() if args.fine or it.kind is not Kind.DETAIL]
    wanted = [it for it in wanted if args.only is None or args.only in it.name]
    if not wanted:
        raise CommandError(f"--only {args.only}: no part has that in its name")
    of = _digest(folder) + (" quick" if args.quick else "")
    try:
        there = [*results.kept(kept, of)]
        known = {it.name: it.usual for it in there if isinstance(it, Known)}
        done = {it.part: it for it in there if isinstance(it, Found)}
        left = [it for it in wanted if it not in done]
        print(
            f"{len(wanted)} parts, {len(left)} of them to be tried. Ctrl-C, and the same again goes on."
        )
        with kept.open("ab") as file:
            if file.tell():
                file.write(b"\n")  # The last line may be truncated.
            is_whole = _try_all(_Round(folder, of, names, left, args.quick), known, done, file)
    except Malformed as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{kept}: {error.strerror}; name another file with --json") from None
    told = [done[it] for it in wanted if it in done]
    print(f"\n{results.table(told)}\n\n{results.idle(told)}{results.summary(told)}")
    if args.quick:
        print("Each trial ended with the first case that got worse: more may.")
    if is_whole:
        return 0
    print(f"\nInterrupted: {len(wanted) - len(told)} are left. The same command goes on with them.")
    return 128 + signal.SIGINT


class _Round(NamedTuple):
    """The ablation work that remains for this invocation."""

    folder: Path | None
    of: str
    names: Sequence[str]
    left: Sequence[Part]
    is_quick: bool


def _try_all(
    what: _Round, known: dict[str, Usual], done: dict[Part, Found], file: BinaryIO
) -> bool:
    """Run the trials, saving each to ``done`` and ``file`` at once. Return False after Ctrl-C."""
    try:
        lacking = [_Job(what.folder, None, {it: {}}) for it in what.names if it not in known]
        for name, usually in spread(_answer, lacking, fresh=True):
            known[name] = usually
            _keep(Known(what.of, name, usually), file)
            print(
                f"{name}: {sum(usually.right.values()):.0f} of {len(usually.right)} right as it is",
                flush=True,
            )
        in_order = {name: known[name] for name in what.names}
        jobs = (_Job(what.folder, it, _touched(it, in_order)) for it in what.left)
        trial = partial(_try, what.of, is_quick=what.is_quick)
        began_s = told_s = time.monotonic()
        for count, found in enumerate(spread(trial, jobs, fresh=True), start=1):
            done[found.part] = found
            _keep(found, file)
            now_s = time.monotonic()
            if now_s - told_s >= TOLD_EVERY_S:
                told_s = now_s
                to_go_s = (now_s - began_s) / count * (len(what.left) - count)
                print(
                    f"{count} of {len(what.left)}, about {to_go_s / 60:.0f} min to go", flush=True
                )
    except KeyboardInterrupt:
        return False
    return True


def _touched(part: Part, known: Mapping[str, Usual]) -> Mapping[str, Mapping[str, float]]:
    touched = {name: it.touched_by(part) for name, it in known.items()}
    return {name: cases for name, cases in touched.items() if cases}


def _keep(it: Found | Known, file: BinaryIO) -> None:
    file.write(msgspec.json.encode(it) + b"\n")
    file.flush()


# --- worker functions -----------------------------------------------------------------------------


def _answer(job: _Job) -> tuple[str, Usual]:
    (name,) = job.collections
    return name, usual(_collections(job.recordings)[name])


def _try(of: str, job: _Job, *, is_quick: bool) -> Found:
    assert job.part is not None
    cases = _collections(job.recordings)
    asked = {it: (cases[it], on) for it, on in job.collections.items()}
    return Found(of, job.part, tried(job.part, asked, is_quick=is_quick))


@lru_cache(maxsize=1)
def _collections(folder: Path | None) -> Mapping[str, Cases]:
    found: dict[str, Cases] = {}
    if importlib.util.find_spec(IN_REPOSITORY) is not None:
        found |= importlib.import_module(IN_REPOSITORY).COLLECTIONS
    if folder is not None:
        found["recorded causes"] = partial(recorded.causes, folder)
        found["recorded alarms"] = partial(recorded.noticed, folder)
    return found


# --- finding the parts ----------------------------------------------------------------------------


def _sources() -> list[Path]:
    found = [ROOT / place for place in JUDGE]
    return [it for one in found for it in ([one] if one.is_file() else sorted(one.rglob("*.py")))]


def _parts() -> list[Part]:
    return [
        part
        for path in _sources()
        for part in parts_in(
            ".".join(path.relative_to(ROOT).with_suffix("").parts), path.read_text()
        )
    ]


def _digest(folder: Path | None) -> str:
    """Return a digest of the sources and recordings path that the results depend on."""
    digest = hashlib.sha256(str(folder).encode())
    own = ROOT / IN_REPOSITORY.replace(".", "/")
    for path in (*_sources(), *own.parent.glob(f"{own.name}.py")):
        digest.update(path.read_bytes())
    return digest.hexdigest()[:16]
