"""``lab bench ablation``: disable each decision rule in turn and report which cases get worse."""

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
from engine.cli.common.parallel import parallel_map
from engine.core.codec import Malformed
from lab.evaluation.ablation import recorded, results
from lab.evaluation.ablation.parts import AblationKind, AblationPart, parts_in
from lab.evaluation.ablation.results import AblationBaseline, AblationResult
from lab.evaluation.ablation.trials import BaselineScores, Cases, run_baseline, run_trial

ROOT = Path(__file__).parents[2]
RULE_SOURCES = (
    "engine/integrations/kubernetes/diagnosis",
    "engine/agents/analysis/diagnosis",
    "engine/agents/analysis/detection",
    "engine/core/stats",
    "engine/observe/telemetry/known_causes.py",
    "engine/observe/telemetry/cause_patterns.py",
    "engine/integrations/*/log_patterns.py",
    "engine/agents/planning",
)
"""The source files and directories whose rules are tested."""
CASES_MODULE = "tests.worth"
"""Module with the built-in test cases. It exists in a checkout but not in an installation."""
PROGRESS_EVERY_S = 10.0


class _Job(NamedTuple):
    """A job for a worker process: run test cases with one piece of code removed.

    If no piece is given, the cases run on the unchanged code, as a baseline.
    """

    recordings: Path | None
    part: AblationPart | None
    collections: Mapping[str, Mapping[str, float]]


def run(args: argparse.Namespace) -> int:
    """Disable each selected detection or diagnosis rule in turn, and print which cases get worse.

    Saved results are reused if the source code has not changed.

    Raises:
        CommandError: There are no test cases, or no rule matches ``--only``.
    """
    kept = args.json or Path("worth.jsonl")
    directory = None if args.recordings is None else args.recordings.resolve()
    if directory is not None and not any(directory.rglob("truth/*.json")):
        raise CommandError(
            f"{directory}: no recordings with a truth directory next to them; see "
            "docs/reference/recordings.md"
        )
    names = [*_collections(directory)]
    if not names:
        raise CommandError(
            "the built-in test cases exist only in a checkout. Use your own with --recordings DIR"
        )
    wanted = [it for it in _parts() if args.fine or it.kind is not AblationKind.DETAIL]
    wanted = [it for it in wanted if args.only is None or args.only in it.name]
    if not wanted:
        raise CommandError(f"--only {args.only}: no rule's name contains this text")
    of = _digest(directory) + (" quick" if args.quick else "")
    try:
        there = [*results.read_saved_results(kept, of)]
        known = {it.name: it.usual for it in there if isinstance(it, AblationBaseline)}
        done = {it.part: it for it in there if isinstance(it, AblationResult)}
        left = [it for it in wanted if it not in done]
        print(
            f"{len(wanted)} rules, {len(left)} still to test. After Ctrl-C, run the same "
            "command to continue."
        )
        with kept.open("ab") as file:
            if file.tell():
                file.write(b"\n")  # The last line may be truncated.
            is_whole = _try_all(
                _AblationPlan(directory, of, names, left, args.quick), known, done, file
            )
    except Malformed as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{kept}: {error.strerror}; choose another file with --json") from None
    finished_results = [done[it] for it in wanted if it in done]
    print(
        f"\n{results.table(finished_results)}\n\n{results.describe_unneeded_parts(finished_results)}{results.summary(finished_results)}"
    )
    if args.quick:
        print("Each trial stopped at the first case that got worse, so more cases may be affected.")
    if is_whole:
        return 0
    print(
        "\n"
        f"Interrupted with {len(wanted) - len(finished_results)} rules left. Run the same command to "
        "continue."
    )
    return 128 + signal.SIGINT


class _AblationPlan(NamedTuple):
    """The rules that this ablation run has yet to test, and the test cases to use."""

    directory: Path | None
    of: str
    names: Sequence[str]
    left: Sequence[AblationPart]
    is_quick: bool


def _try_all(
    what: _AblationPlan,
    known: dict[str, BaselineScores],
    done: dict[AblationPart, AblationResult],
    file: BinaryIO,
) -> bool:
    """Test each remaining rule by disabling it. Return False if Ctrl-C interrupted the work.

    Each result is immediately added to the given dictionary and appended to the results file.
    """
    try:
        lacking = [_Job(what.directory, None, {it: {}}) for it in what.names if it not in known]
        for name, usually in parallel_map(_run_baseline, lacking, fresh=True):
            known[name] = usually
            _append_result(AblationBaseline(what.of, name, usually), file)
            print(
                f"{name}: {sum(usually.right.values()):.0f} of {len(usually.right)} "
                "correct with all rules on",
                flush=True,
            )
        in_order = {name: known[name] for name in what.names}
        jobs = (_Job(what.directory, it, _affected_cases(it, in_order)) for it in what.left)
        trial = partial(_try, what.of, is_quick=what.is_quick)
        began_s = last_progress_s = time.monotonic()
        for count, found in enumerate(parallel_map(trial, jobs, fresh=True), start=1):
            done[found.part] = found
            _append_result(found, file)
            now_s = time.monotonic()
            if now_s - last_progress_s >= PROGRESS_EVERY_S:
                last_progress_s = now_s
                to_go_s = (now_s - began_s) / count * (len(what.left) - count)
                print(
                    f"{count} of {len(what.left)}, about {to_go_s / 60:.0f} min to go", flush=True
                )
    except KeyboardInterrupt:
        return False
    return True


def _affected_cases(
    part: AblationPart, known: Mapping[str, BaselineScores]
) -> Mapping[str, Mapping[str, float]]:
    touched = {name: it.touched_by(part) for name, it in known.items()}
    return {name: cases for name, cases in touched.items() if cases}


def _append_result(it: AblationResult | AblationBaseline, file: BinaryIO) -> None:
    file.write(msgspec.json.encode(it) + b"\n")
    file.flush()


# --- worker functions -----------------------------------------------------------------------------


def _run_baseline(job: _Job) -> tuple[str, BaselineScores]:
    (name,) = job.collections
    return name, run_baseline(_collections(job.recordings)[name])


def _try(of: str, job: _Job, *, is_quick: bool) -> AblationResult:
    assert job.part is not None
    cases = _collections(job.recordings)
    trial_cases = {it: (cases[it], on) for it, on in job.collections.items()}
    return AblationResult(of, job.part, run_trial(job.part, trial_cases, is_quick=is_quick))


@lru_cache(maxsize=1)
def _collections(directory: Path | None) -> Mapping[str, Cases]:
    found: dict[str, Cases] = {}
    if importlib.util.find_spec(CASES_MODULE) is not None:
        found |= importlib.import_module(CASES_MODULE).COLLECTIONS
    if directory is not None:
        found["recorded causes"] = partial(recorded.diagnosis_cases, directory)
        found["recorded alarms"] = partial(recorded.detection_cases, directory)
    return found


# --- finding the parts ----------------------------------------------------------------------------


def _sources() -> list[Path]:
    found = [it for pattern in RULE_SOURCES for it in sorted(ROOT.glob(pattern))]
    return [it for one in found for it in ([one] if one.is_file() else sorted(one.rglob("*.py")))]


def _parts() -> list[AblationPart]:
    return [
        part
        for path in _sources()
        for part in parts_in(
            ".".join(path.relative_to(ROOT).with_suffix("").parts), path.read_text()
        )
    ]


def _digest(directory: Path | None) -> str:
    """Return a hash of the rules' source code, the test cases and the path of the recordings.

    Saved ablation results are reused only while this hash is unchanged.
    """
    digest = hashlib.sha256(str(directory).encode())
    own = ROOT / CASES_MODULE.replace(".", "/")
    for path in (*_sources(), *own.parent.glob(f"{own.name}.py")):
        digest.update(path.read_bytes())
    return digest.hexdigest()[:16]
