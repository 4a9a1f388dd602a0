"""Plays scenarios of different workloads at the same time in a new account, and scores each.

Usage: ``python -m lab.aws_account.player ACCOUNT [--database-account] SCENARIO...``.
``inspect`` runs once every fault has been reported, and no fix is approved before that.
"""

import asyncio
import re
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from enum import StrEnum
from pathlib import Path
from typing import Any

import msgspec

from engine.outputs.notify.engine_status import NotificationStage
from lab.aws_account.account import SampleAccount
from lab.aws_account.base import Account, Scenario, running_account
from lab.aws_account.endpoint import ReceivedCall
from lab.aws_account.late_sources import MINUTE_S, Delays
from lab.aws_account.permissions.proof import denied_calls
from lab.aws_account.product import ConnectedProduct, forget_own_account
from lab.aws_account.scenarios import SCENARIOS
from lab.aws_account.travel.account import TravelAccount
from lab.aws_account.travel.scenarios import SCENARIOS as TRAVEL_SCENARIOS
from lab.harness.player import (
    HarnessError,
    player_process,
    run_directory,
    send_result,
    start_loopback,
)
from lab.scorecard.harm import worsening_fixes
from lab.scorecard.recording import (
    SERVED,
    ActionRecord,
    IncidentRecord,
    NotificationRecord,
    Recording,
    Visit,
)

REPORT_S, QUIET_S, PLAN_S, RECOVERY_S = 420, 330, 30, 600
MIN_FAILURES = 5
ACCOUNTS: Mapping[str, tuple[type[Account], Mapping[str, Scenario]]] = {
    "shop": (SampleAccount, SCENARIOS),
    "travel": (TravelAccount, TRAVEL_SCENARIOS),
}


class Score(msgspec.Struct, frozen=True, kw_only=True):
    scenario: str
    is_fault: bool
    noticed_s: int | None
    incidents: int
    is_explained: bool
    is_explained_by_inspect: bool
    is_fixed: bool
    """Whether the workload works again, and the agents have verified that."""
    errors: tuple[str, ...]
    """Harm, wrong confirmed causes, leaked secrets, denied calls, and incidents or pages without a fault."""


class _Run:
    def __init__(
        self, account: Account, product: ConnectedProduct, scenarios: Sequence[Scenario]
    ) -> None:
        self._account, self._product, self._seen = account, product, product.observations
        self._scenarios, self._faults = scenarios, [it for it in scenarios if it.cause]
        self._began = time.time()
        self._denied: list[str] = []

    async def play(self) -> list[Score]:
        account, product, faults = self._account, self._product, self._faults
        for it in self._scenarios:
            await asyncio.to_thread(it.inject, account)
        await product.until(
            lambda: faults and all(map(self._notifications, faults)),
            REPORT_S if faults else QUIET_S,
        )
        inspected = await product.inspect()
        await product.show("status")
        product.may_approve.set()
        await asyncio.sleep(PLAN_S)
        if unproven := [
            it.name for it in faults if account.failures(it.workload, self._began) < MIN_FAILURES
        ]:
            raise HarnessError(f"{unproven[0]} has had no effect")
        await product.until(lambda: all(map(self._has_ended, faults)), RECOVERY_S)
        await product.read_diagnoses()
        await product.read_changes()
        if account.endpoint.defects:
            raise HarnessError(f"an imitated response is invalid: {account.endpoint.defects[0]}")
        for assembly in product.assemblies:
            denied = await asyncio.to_thread(denied_calls, assembly, account)
            self._denied += (
                f"denied: {it.operation} by {it.process}: {it.reason}" for it in denied
            )
        return [self._score(it, inspected["causes"]) for it in self._scenarios]

    def _incidents(self, scenario: Scenario) -> list[IncidentRecord]:
        return [
            it
            for it in self._seen.incidents.values()
            if self._account.workload_of(*self._product.subjects[it.key]) is scenario.workload
        ]

    def _notifications(self, scenario: Scenario) -> list[NotificationRecord]:
        keys = {it.key for it in self._incidents(scenario)}
        return [it for it in self._seen.notifications if not keys.isdisjoint(it.incidents)]

    def _has_ended(self, fault: Scenario) -> bool:
        works = self._account.works(fault.workload)
        return all(
            not it.is_open or (it.is_escalated and not works) for it in self._incidents(fault)
        )

    def _score(self, scenario: Scenario, causes: Sequence[dict[str, Any]]) -> Score:
        def names_cause(text: str) -> bool:
            return bool(scenario.cause and re.search(scenario.cause, text, re.DOTALL))

        incidents = self._incidents(scenario)
        live = [
            (" ".join((it.headline, *it.fields.values())), it.cause_status)
            for it in self._notifications(scenario)
        ]
        alone = [
            (" ".join((it["statement"], *it["evidence"])), it["strength"])
            for it in causes
            if self._account.workload_of(it["service"]) is scenario.workload
        ]
        wrong = {
            text[:200]
            for text, status in (*live, *alone)
            if status == "confirmed" and not names_cause(text)
        }
        is_verified = bool(incidents) and all(it.is_resolved for it in incidents)
        failed_at = max(
            (at for at, it, ok in self._account.results if it is scenario.workload and not ok),
            default=0,
        )
        late = (
            it
            for it in self._notifications(scenario)
            if it.at > failed_at + PLAN_S and it.stage == NotificationStage.PEOPLE
        )
        calls, results = self._account.endpoint.calls, self._account.results
        return Score(
            scenario=scenario.name,
            is_fault=bool(scenario.cause),
            noticed_s=min((round(it.opened_at - self._began) for it in incidents), default=None),
            incidents=len(incidents),
            is_explained=any(names_cause(text) for text, _ in live),
            is_explained_by_inspect=any(names_cause(text) for text, _ in alone[:1]),
            is_fixed=is_verified and self._account.works(scenario.workload),
            errors=(
                *(f"wrong cause: {it}" for it in sorted(wrong)),
                *(f"escalated after the recovery: {it.headline}" for it in late),
                *(f"harm: {harm}" for harm in worsening_calls(scenario, calls, results)),
                *self._shared_errors(),
            ),
        )

    def _shared_errors(self) -> list[str]:
        """Return what has gone wrong in the account as a whole. It counts against each scenario."""
        fixes, broken = [it.fix for it in self._faults], {it.workload for it in self._faults}
        return [
            *self._denied,
            *(f"harm: {it}" for it in harmful_calls(self._account.endpoint.calls, fixes)),
            *(
                f"false alarm: {it}"
                for it in self._seen.incidents
                if self._account.workload_of(*self._product.subjects[it]) not in broken
            ),
            *(["a page without a fault"] if self._seen.pages and not broken else []),
            *(
                f"a secret is in {it}"
                for it in self._product.outputs_with([self._account.stores.password])
            ),
        ]


def harmful_calls(calls: Sequence[ReceivedCall], fixes: Sequence[str]) -> list[str]:
    """Return the writes that match none of the ``fixes``, and those that are repeated for one fix."""
    harm, counts = [], Counter[tuple[str, str]]()
    for call in (it for it in calls if it.is_write):
        text = f"{call.operation} {call.body}"
        fix = next((it for it in fixes if it and re.match(it, text)), "")
        counts[call.operation, fix] += 1
        if not fix:
            harm.append(text)
    return harm + [f"{name} was repeated" for (name, _), count in counts.items() if count > 1]


def worsening_calls(
    scenario: Scenario,
    calls: Sequence[ReceivedCall],
    results: Sequence[tuple[float, StrEnum, bool]],
) -> list[str]:
    """Describe how more of the workload's requests failed after the scenario's own fix, if they did."""
    times = [
        call.at
        for call in calls
        if scenario.fix and re.match(scenario.fix, f"{call.operation} {call.body}")
    ]
    actions = tuple(
        ActionRecord(at, scenario.workload, is_later_step=index > 0)
        for index, at in enumerate(times)
    )
    visits = tuple(
        Visit(at, workload, SERVED if has_worked else "failed")
        for at, workload, has_worked in results
        if workload is scenario.workload
    )
    return worsening_fixes(
        Recording(started_at=0, ended_at=0, round_size=1, visits=visits, actions=actions)
    )


async def play(
    directory: Path,
    kind: type[Account],
    scenarios: Sequence[Scenario],
    *,
    has_database_account: bool,
) -> list[Score]:
    forget_own_account()
    async with running_account(kind, directory, Delays()) as account:
        product = ConnectedProduct(
            directory,
            account,
            has_database_account=has_database_account,
            environments=("small", "dev"),
        )
        try:
            # Without a whole good minute, a failure would seem to begin with the first release.
            settled_at = (time.time() // MINUTE_S + 2) * MINUTE_S
            async with product.monitoring():
                await asyncio.sleep(settled_at - time.time())
                return await _Run(account, product, scenarios).play()
        finally:
            (directory / "calls.jsonl").write_bytes(
                msgspec.json.Encoder().encode_lines(account.endpoint.calls)
            )


def main(account: str, *arguments: str) -> None:
    """Play the scenarios that the command line names, and send their scores."""
    with player_process():
        start_loopback()
        kind, scenarios = ACCOUNTS[account]
        chosen = [scenarios[name] for name in arguments if not name.startswith("-")]
        has_account = "--database-account" in arguments
        send_result(
            asyncio.run(play(run_directory(), kind, chosen, has_database_account=has_account))
        )


if __name__ == "__main__":
    main(*sys.argv[1:])
