"""Adds the stored investigation of an incident to its postmortem."""

from pathlib import Path

from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.reports.incidents.opinions.store import InvestigationStore, investigation_to_show
from engine.reports.incidents.opinions.wording import opinion_of
from engine.reports.incidents.postmortem.model import Postmortem


def with_opinion(postmortem: Postmortem, ledger: Path) -> Postmortem:
    """Return ``postmortem`` with a model's opinion from the store next to ``ledger``, if there is one.

    The opinion may quote log lines, so the result is only for people.
    """
    now_ms = SystemClock().unix_ms()
    record = investigation_to_show(InvestigationStore(ledger).read(), postmortem.incident, now_ms)
    return postmortem if record is None else replace(postmortem, opinion=opinion_of(record, now_ms))
