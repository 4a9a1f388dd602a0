"""The timeline of one drill run, for the comparison report.

It comes from the ledger if the swarm handled the fault, and otherwise from the drill's own measurements.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path

from chaos.drill.measurement import RunRecord
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.sections import certificate_file
from engine.reports.incidents.postmortem.timeline import format_authors
from lab.comparison.run_store import RunTimelineStep

_ACTION_PHRASES = {"restart-service": "restarted {}", "roll-back": "rolled back {}"}


def postmortems_of(ledger: Path) -> list[Postmortem]:
    """Return the postmortems of all incidents in a run's ledger, oldest first.

    Raises:
        Malformed: The ledger cannot be read.
    """
    past = IncidentHistory(ledger)
    try:
        return [past.postmortem(row.key) for row in reversed(past.all())]
    finally:
        past.close()


def steps_of(
    record: RunRecord, postmortems: Sequence[Postmortem] = ()
) -> tuple[RunTimelineStep, ...]:
    """Return the timeline of a run, in seconds since the fault took effect. No I/O."""
    steps = list(_measured(record))
    if postmortems:
        for postmortem in postmortems:
            steps += [
                RunTimelineStep(
                    (it.at_ms - record.origin_ms) / 1_000, format_authors(it.who), it.text
                )
                for it in postmortem.timeline
                if it.who != ("probe",)  # The drill's own measurements already cover these.
            ]
    else:
        steps += _done(record)
    return tuple(sorted(steps, key=lambda it: it.at_s))


def certificates_of(postmortems: Sequence[Postmortem]) -> tuple[tuple[str, str], ...]:
    """Return a file name and content for each certificate in the given postmortems. No I/O.

    A certificate holds the signatures with which a quorum of agents authorized a fix.
    """
    return tuple(
        (f"certificate-{it.digest[:12]}.json", certificate_file(it.certificate))
        for postmortem in postmortems
        for it in postmortem.certificates
    )


def _measured(record: RunRecord) -> Iterator[RunTimelineStep]:
    if record.target is not None and record.took_effect:
        yield RunTimelineStep(0.0, "drill", f"injected the fault into {record.target}")
    if record.impact_s is not None:
        yield RunTimelineStep(record.impact_s, "customers", "the first request failed")
    if record.recover_s is not None:
        served = (
            "recovered" if record.impact_s is not None else "healthy, and no request had failed"
        )
        yield RunTimelineStep(record.recover_s, "customers", served)


def _done(record: RunRecord) -> Iterator[RunTimelineStep]:
    for it in record.actions:
        text = _ACTION_PHRASES.get(it.action, f"{it.action} {{}}").format(it.service)
        yield RunTimelineStep(it.at_s or 0.0, record.policy, text)
