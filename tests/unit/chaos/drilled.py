"""Synthetic drill records, for tests of the code that processes them."""

import msgspec

from chaos.drill.experiments import experiment_files_by_name
from chaos.drill.measurement import RunRecord, aborted_run_record
from lab.comparison.run_store import StoredRun


def _releases_in(experiment: str) -> dict[str, str]:
    cases = experiment_files_by_name()[experiment].extension.cases
    return {str(case["service"]): str(case["release"]) for case in cases}


BAD_RELEASES = _releases_in("bad-deploy")
"""The release of each service that fails a third of its requests."""
HOGGING_RELEASES = _releases_in("processor-hog")
"""Releases that use 0.1 s or more of CPU time per request."""
HOARDING_RELEASES = _releases_in("memory-used-up")
"""Releases that retain half a megabyte per request."""
LEAKING_RELEASES = _releases_in("leak")
"""Releases that open some five files a second and close none."""


def drilled(
    policy: str = "swarm", seed: int = 1, experiment: str = "kill-payments", **changes: object
) -> RunRecord:
    """Return the record of a successful drill, with ``changes`` applied."""
    defaults: dict[str, object] = {
        "took_effect": True,
        "undone": True,
        "carried_out": True,
        "failure": "",
        "impact_s": 1.0,
        "recover_s": 4.0,
        "recovered": True,
        "orders_acknowledged": 100,
    }
    if policy == "swarm":
        defaults |= {"detect_s": 2.0, "diagnose_s": 2.5, "decide_s": 3.0, "act_s": 3.5}
        defaults |= {"diagnosis_right": True, "certificate_verified": True}
    nothing = aborted_run_record(experiment, policy, seed, "payments", "")
    return msgspec.structs.replace(nothing, **{**defaults, **changes})


def never_recovered(policy: str = "off", seed: int = 1, **changes: object) -> RunRecord:
    """Return the record of a drill in which customers were affected until the end."""
    return drilled(policy, seed, **{"recover_s": None, "recovered": False, **changes})


def quiet(policy: str = "swarm", seed: int = 1, **changes: object) -> RunRecord:
    """Return the record of a drill without a fault or an action."""
    nothing = dict.fromkeys(
        ("target", "impact_s", "detect_s", "diagnose_s", "decide_s", "act_s", "recover_s")
    )
    still = {"recovered": False, "diagnosis_right": None, "certificate_verified": None}
    return drilled(policy, seed, "quiet", **{**nothing, **still, **changes})


def kept(record: RunRecord) -> StoredRun:
    """Return ``record`` as a comparison stores it."""
    return StoredRun(record, took_s=40.0, load=1.0)
