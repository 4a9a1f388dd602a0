"""``policy``: shows or changes what the swarm may do without approval.

The operator's signed command goes into the log, the quorum ends the current epoch, and the next
epoch's configuration contains the new policy. It is safe to interrupt this command: a change that
is in the log still takes effect.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import (
    POLL_INTERVAL_S,
    RESUBMIT_AFTER_S,
    OperatorClient,
    run_engine_request,
)
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.submit import fetch_config_status, require_role
from engine.config.loader import read_policy
from engine.consensus.cluster.operator_requests import (
    PolicyStatus,
    PolicyStatusRequest,
    SubmitChangeRequest,
)
from engine.consensus.cluster.policy import (
    EscalationConfig,
    Rules,
    describe_policy_changes,
    policy_tables,
    read_rules,
)
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_files import read_toml
from engine.core.paths import DataPaths
from engine.core.types import OperatorRole, RiskLevel
from engine.stream.remote import RemoteEngine

TIMEOUT_S = 90.0
"""Default timeout. Ending an epoch takes about 130 to 190 batches, which is seconds on an idle machine."""
PROGRESS_INTERVAL_S = 2.0


def add_show_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``policy show``."""
    add_engine_arguments(parser)
    parser.set_defaults(word=None, file=None, timeout=TIMEOUT_S)


def add_set_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of ``policy set``."""
    parser.usage = "%(prog)s [options] FILE"  # ``run`` reports a missing file.
    parser.add_argument(
        "file",
        nargs="?",
        type=Path,
        metavar="FILE",
        help=(
            "read the new policy (which fixes may run without approval) from this policy "
            "file or settings file"
        ),
    )
    add_engine_arguments(parser)
    parser.add_argument(
        "--timeout",
        type=float,
        default=TIMEOUT_S,
        metavar="S",
        help=f"wait up to S seconds for the policy to take effect (default: {TIMEOUT_S:.0f})",
    )
    parser.set_defaults(word="set")


def run(args: argparse.Namespace) -> int:
    """Show the instance's policy, or change it.

    Raises:
        CommandError: The file is invalid, the engine does not respond, or the change is rejected.
    """
    if args.word is None:
        where = select_engine(args)
        run_engine_request(lambda: _show(where))
        return 0
    if args.file is None:
        raise CommandError(
            "a policy file is required. Example: policy set policy.toml", exit_code=2
        )
    try:
        wanted = read_policy(args.file)
        where = select_engine(args)
        _check_handover(args.file, wanted, where)
    except Malformed as error:
        raise CommandError(str(error)) from None
    run_engine_request(
        lambda: _apply_policy(where, wanted, args.timeout, _omitted_risks(args.file))
    )
    return 0


def _omitted_risks(file: Path) -> list[RiskLevel]:
    """Return the risk levels for which a policy file or a settings file sets no automation mode."""
    tables = read_toml(file)
    return [it for it in RiskLevel if it not in tables.get("automation", {})]


def _confirm_looser_defaults(before: Rules, wanted: Rules, left_out: Iterable[RiskLevel]) -> None:
    """Ask the user to confirm if a new policy file would allow more automation merely by omission.

    Risk levels that the file omits fall back to their default automation modes.
    """
    for risk in left_out:
        old, new = before.automation.mode(risk), wanted.automation.mode(risk)
        if new.stricter(old) is new:
            continue
        _print_line(
            f'the file does not set automation.{risk}, so "{old}" becomes the default '
            f'"{new}". To keep the current mode, add {risk} = "{old}" under '
            "[automation]"
        )
        # Without a terminal, continue as before, so that scripts keep working.
        default = not (sys.stdin.isatty() and sys.stdout.isatty())
        if not TerminalPrompter(take_defaults=False).agreed(
            "Allow more automation?", default=default
        ):
            raise CommandError("the policy was not changed")


async def _apply_policy(
    where: DataPaths | RemoteEngine,
    wanted: Rules,
    timeout_s: float,
    left_out: Iterable[RiskLevel] = (),
) -> None:
    client = OperatorClient(where)
    require_role(await fetch_config_status(client), client.operator.name, OperatorRole.GOVERN)
    _confirm_looser_defaults((await _fetch_policy_status(client)).rules, wanted, left_out)
    await PolicyChangeRequest(where, wanted, _print_line).carry_out(timeout_s)
    await _show_overrides(where)


def _check_handover(file: Path, wanted: Rules, where: DataPaths | RemoteEngine) -> None:
    bootstrap_file = None if isinstance(where, RemoteEngine) else where.policy
    known = EscalationConfig() if bootstrap_file is None else read_rules(bootstrap_file).handover
    if wanted.handover not in (EscalationConfig(), known):
        raise CommandError(
            f"{file}: [handover] cannot be changed on an existing instance, because "
            "policy changes are stored in the ledger permanently. It stays as set in "
            f"{bootstrap_file or 'the engine'}. Remove the section"
        )


def _print_line(line: str) -> None:
    print(line, flush=True)


# --- Showing the policy ---------------------------------------------------------------------------


async def _show(where: DataPaths | RemoteEngine) -> None:
    for line in format_policy_status(await _fetch_policy_status(OperatorClient(where))):
        _print_line(line)
    await _show_overrides(where)


async def _show_overrides(where: DataPaths | RemoteEngine) -> None:
    """Print the services that have their own automation modes, which override the policy."""
    fleet = (await fetch_config_status(OperatorClient(where))).fleet
    own = [spec.name for spec in fleet.service if spec.modes] if fleet.earns_trust else []
    if own:
        _print_line(f"overrides   {', '.join(own)}: see {COMMAND} policy trust")


async def _fetch_policy_status(client: OperatorClient) -> PolicyStatus:
    answer = await client.ask(PolicyStatusRequest(*client.request_header()))
    return msgspec.json.decode(answer, type=PolicyStatus)


def format_policy_status(status: PolicyStatus) -> Iterator[str]:
    """Yield lines that describe the effective policy, when it took effect, and any pending change."""
    yield f"active      {status.policy.hex()[:12]}: {status.rules.in_words()}"
    yield f"since       epoch {status.since_epoch}, ledger entry {status.since_entry}"
    for section, values in policy_tables(status.rules).items():
        if section != "handover":
            yield f"{section:<11} " + ", ".join(f"{name} {it}" for name, it in values.items())
    yield "handover    as set when the instance was created; see its policy.toml"
    if status.pending is None:
        yield "pending     none"
        return
    changes = (
        ", ".join(describe_policy_changes(status.rules, status.pending))
        or "same as the active policy"
    )
    yield f"pending     {status.pending.digest.hex()[:12]}: {changes}"
    yield (f"from        epoch {status.epoch + 1}, after ledger entry {_boundary_progress(status)}")


def _boundary_progress(status: PolicyStatus) -> str:
    return f"{status.boundary} (now {status.executed})"


# --- Changing the policy --------------------------------------------------------------------------


class PolicyChangeRequest:
    """Submits one policy change and follows it until it takes effect."""

    def __init__(
        self, paths: DataPaths | RemoteEngine, wanted: Rules, on_progress: Callable[[str], None]
    ) -> None:
        """Prepare to apply the given policy, with a callback for progress messages.

        Raises:
            Malformed: The cluster's initial configuration (genesis) cannot be read.
            KeyFileError: The operator key cannot be used.
        """
        self._client = OperatorClient(paths)
        self._wanted = wanted.ordered
        self._on_progress = on_progress
        self._started = time.monotonic()

    async def carry_out(self, timeout_s: float) -> PolicyStatus:
        """Submit the change, wait until it takes effect, and return the new policy status.

        Raises:
            CommandError: The change was rejected or timed out. The message gives its state and the next step.
        """
        deadline = self._started + timeout_s
        before = await _fetch_policy_status(self._client)
        if before.pending is None and before.rules == self._wanted:
            self._on_progress(f"this policy has been active since epoch {before.since_epoch}")
            return before
        changes = ", ".join(describe_policy_changes(before.rules, self._wanted))
        self._on_progress(
            f"requesting: {changes or 'keep the active policy and cancel the pending change'}"
        )
        await self._submit(before.epoch, deadline)
        after = await self._until_in_force(before.epoch, deadline)
        self._on_progress(
            f"active from epoch {after.epoch}, ledger entry {after.since_entry}: "
            f"{changes or 'no changes'} ({time.monotonic() - self._started:.1f} s)"
        )
        return after

    async def _submit(self, epoch: int, deadline: float) -> None:
        """Submit the policy change, repeating until the ledger has it. Raise ``CommandError`` if rejected."""
        submitted_s, commands = -RESUBMIT_AFTER_S, set[str]()
        while True:
            status = await _fetch_policy_status(self._client)
            if status.pending == self._wanted or self._counts(status, epoch):
                self._on_progress(
                    f"recorded by ledger entry {status.executed}; the change takes "
                    f"effect when epoch {status.epoch} ends at entry "
                    f"{status.boundary or status.executed}"
                )
                return
            if status.objection and status.answered in commands:
                raise CommandError(f"the agents rejected the change: {status.objection}")
            if time.monotonic() - submitted_s >= RESUBMIT_AFTER_S:
                submitted_s = time.monotonic()
                command = self._client.operator.configure(self._wanted.encoded, self._client.now_ms)
                commands.add(command.id)
                await self._client.ask(
                    SubmitChangeRequest(*self._client.request_header(), command.payload)
                )
            self._check_time(
                deadline, "the change is not in the ledger yet. Check that the agents have a quorum"
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _until_in_force(self, epoch: int, deadline: float) -> PolicyStatus:
        reported_s = time.monotonic()
        while True:
            status = await _fetch_policy_status(self._client)
            if self._counts(status, epoch):
                return status
            if status.pending != self._wanted:
                raise CommandError(
                    f"a later policy change replaced this one. See: {COMMAND} policy show"
                )
            if time.monotonic() - reported_s >= PROGRESS_INTERVAL_S:
                reported_s = time.monotonic()
                self._on_progress(
                    f"epoch {status.epoch} is at entry {status.executed} of {status.boundary}"
                )
            self._check_time(
                deadline,
                f"the change is recorded and will still take effect. See: {COMMAND} policy show",
            )
            await asyncio.sleep(POLL_INTERVAL_S)

    def _counts(self, status: PolicyStatus, before: int) -> bool:
        """Check whether the requested policy has taken effect since the given configuration version (epoch)."""
        return status.epoch > before and status.rules == self._wanted

    @staticmethod
    def _check_time(deadline: float, state: str) -> None:
        if time.monotonic() >= deadline:
            raise CommandError(f"timed out waiting for the policy: {state}")
