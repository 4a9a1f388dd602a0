"""``main.py policy``: what it shows, what it applies, and its errors if a change has no effect."""

from collections.abc import Callable
from pathlib import Path

import pytest

import main
from engine.cli import CommandError
from engine.cli.policy.command import (
    PolicyChangeRequest,
    _confirm_looser_defaults,
    _omitted_risks,
    format_policy_status,
)
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.operator_requests import PolicyStatus
from engine.consensus.cluster.policy import (
    DRILL_RULES,
    DRY_RUN_RULES,
    EscalationConfig,
    Limits,
    Rules,
    read_rules,
    write_rules,
)
from engine.consensus.ledger.replay import Replay
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.core.signing import Ed25519Signer
from engine.core.types import Operation, Submission
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.server.agent.agent_replacement import AgentReplacementManager
from tests.cluster_harness import COMMUNICATION, OPERATOR, OTHER_OPERATOR, VERIFIER, ClusterHarness

WANTED = Rules(automation=DRILL_RULES.automation, limits=Limits(attempts=2))
CHANGES = "limits.attempts 2 (was 4)"


class FakeInstance:
    """A fake engine endpoint and its log. Commands are applied at entry ``number``."""

    def __init__(
        self, directory: Path, after: Callable[[FakeInstance], None] = lambda _: None
    ) -> None:
        self.harness = ClusterHarness()
        self.paths = DataPaths(directory / "run").make()
        self.number = 1
        self.progress_lines: list[str] = []
        self._after = after
        key = Ed25519Signer.load_or_create(self.paths.operator_key)
        genesis = self.harness.genesis
        genesis.operators[OPERATOR] = key.public_key
        self.harness.state_machine = self.harness.new_state_machine()
        genesis_file.write(genesis, self.paths.genesis)
        self.replacements = AgentReplacementManager(
            self.paths, Replay(self.harness.state_machine), VERIFIER,
            Supervisor(SystemClock(), lambda _: None), SystemClock(), self._relay,
        )  # fmt: skip

    def _relay(self, submission: Submission, payload: bytes) -> str:
        events = self.harness.state_machine.apply(self.number, submission, payload)
        self.replacements.followed(events)
        self._after(self)
        return ""

    def submit_as_other(self, operation: Operation) -> None:
        """Apply a command from the other operator."""
        submission, signed = self.harness.sign(OTHER_OPERATOR, operation)
        self.replacements.followed(
            self.harness.state_machine.apply(self.number, submission, signed)
        )

    def begin(self) -> None:
        """End the current epoch."""
        self.harness.state_machine.begin(
            self.harness.state_machine.changes.build_next_config(bytes(32))
        )

    async def submit(self, wanted: Rules = WANTED, timeout_s: float = 5) -> PolicyStatus:
        """Run the command against the endpoint."""
        async with serve_freeze_socket(self.paths.swarm_socket, self.replacements.answer):
            return await PolicyChangeRequest(
                self.paths, wanted, self.progress_lines.append
            ).carry_out(timeout_s)


async def test_progress_is_printed_until_the_new_epoch_has_started(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path, FakeInstance.begin)

    status = await run.submit()

    assert run.harness.state_machine.rules == status.rules == WANTED
    assert (status.epoch, status.since_epoch, status.since_entry) == (1, 1, 49)
    assert [
        line.rpartition(" (")[0] for line in (run.progress_lines[0], run.progress_lines[-1])
    ] == [
        "requesting: limits.attempts 2",
        f"active from epoch 1, ledger entry 49: {CHANGES}",
    ]


async def test_the_active_policy_is_not_submitted_again(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path)

    await run.submit(DRILL_RULES)

    assert run.progress_lines == ["this policy has been active since epoch 0"]
    assert run.harness.state_machine.changes.boundary is None


async def test_a_change_that_the_state_machine_ignores_reports_the_reason(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path)
    run.submit_as_other(run.harness.replaced(COMMUNICATION))
    run.number = 100

    with pytest.raises(CommandError, match="rejected the change: a new epoch is about to begin"):
        await run.submit()


async def test_a_change_superseded_by_another_is_reported(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path)
    counted = run.replacements.answer

    def answer(raw: bytes) -> str:
        result = counted(raw)
        if "recorded by" in "".join(run.progress_lines):
            run.submit_as_other(run.harness.configured(Rules(limits=Limits(attempts=9))))
        return result

    run.replacements.answer = answer  # type: ignore[method-assign]

    with pytest.raises(CommandError, match="a later policy change replaced this one"):
        await run.submit()


async def test_a_pending_change_reports_what_it_waits_for(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path)

    with pytest.raises(CommandError, match=r"timed out .*: the change is not in the ledger yet"):
        await run.submit(timeout_s=0)
    # The change is now committed, and the same command resumes from there.
    with pytest.raises(CommandError, match=r"timed out .*: the change is recorded and will still"):
        await run.submit(timeout_s=0)
    assert (
        run.progress_lines[-1]
        == "recorded by ledger entry 0; the change takes effect when epoch 0 ends at entry 0"
    )


async def test_without_an_engine_one_line_reports_it(tmp_path: Path) -> None:
    run = FakeInstance(tmp_path)

    with pytest.raises(
        CommandError, match=r"the engine of .*run does not respond\. Check that it is running"
    ):
        await PolicyChangeRequest(run.paths, WANTED, run.progress_lines.append).carry_out(1)


def test_show_prints_the_policy_its_epoch_and_pending_changes() -> None:
    status = PolicyStatus(2, 400, WANTED.digest, WANTED, 1, 49, pending=DRILL_RULES, boundary=576)

    lines = list(format_policy_status(status))

    assert lines[0] == (f"active      {WANTED.digest.hex()[:12]}: low auto, medium auto, high auto")
    assert lines[1] == "since       epoch 1, ledger entry 49"
    assert "limits      attempts 2, repeats 1, actions_per_ten_minutes 8" in lines
    assert lines[-2] == f"pending     {DRILL_RULES.digest.hex()[:12]}: limits.attempts 4 (was 2)"
    assert lines[-1] == "from        epoch 3, after ledger entry 576 (now 400)"
    assert list(format_policy_status(PolicyStatus(0, 1, WANTED.digest, WANTED, 0, 1)))[-1] == (
        "pending     none"
    )


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (None, "cannot read the policy: No such file or directory"),
        ("[automation", "invalid TOML"),
        ("[automation]\nlow = 'always'", "`$.automation.low`; modes are observe, ask and auto"),
        ("[limits]\nattempts = 0", "Expected `int` >= 1 - at `$.limits.attempts`"),
        ("[handover]\nwebhook = 'https://a.example'", "[handover] cannot be changed"),
    ],
)
def test_an_invalid_file_gives_one_line_with_its_name_location_and_fix(
    text: str | None, why: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run, file = FakeInstance(tmp_path), tmp_path / "wanted.toml"
    write_rules(DRILL_RULES, run.paths.policy)
    if text is not None:
        file.write_text(text)

    code = main.main(["policy", "set", str(file), "--data-dir", str(run.paths.root)])

    stderr = capsys.readouterr().err
    assert code == 1
    assert stderr.count("\n") == 1
    assert str(file) in stderr
    assert why in stderr


def test_omitted_settings_that_loosen_the_policy_are_reported_and_confirmed_at_a_terminal(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "short.toml"
    file.write_text("[automation]\nmedium = 'auto'\nhigh = 'observe'\n[spans]\nask_ms = 40000")

    _confirm_looser_defaults(DRILL_RULES, read_rules(file), _omitted_risks(file))
    assert capsys.readouterr().out == ""
    _confirm_looser_defaults(DRY_RUN_RULES, read_rules(file), _omitted_risks(file))
    output = capsys.readouterr().out
    assert 'automation.low, so "observe" becomes the default "auto"' in output
    assert "medium" not in output

    for stream in ("stdin", "stdout"):
        monkeypatch.setattr(f"sys.{stream}.isatty", lambda: True)
    monkeypatch.setattr("builtins.input", lambda _: "")
    with pytest.raises(CommandError, match="the policy was not changed"):
        _confirm_looser_defaults(DRY_RUN_RULES, read_rules(file), _omitted_risks(file))


def test_a_settings_file_without_automation_gets_the_same_warning(tmp_path, capsys):
    file = tmp_path / "settings.toml"
    file.write_text("[fleet]\nname = 'shop'\n")

    _confirm_looser_defaults(DRY_RUN_RULES, DRILL_RULES, _omitted_risks(file))

    assert "does not set automation.low" in capsys.readouterr().out


def test_set_without_a_file_explains_how(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.main(["policy", "set"]) == 2
    assert "Example: policy set policy.toml" in capsys.readouterr().err


def test_the_file_may_contain_the_escalation_settings_of_the_instance(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run, file = FakeInstance(tmp_path), tmp_path / "wanted.toml"
    write_rules(Rules(handover=EscalationConfig(command=("page",))), run.paths.policy)
    write_rules(
        Rules(limits=Limits(attempts=2), handover=EscalationConfig(command=("page",))), file
    )

    main.main(["policy", "set", str(file), "--data-dir", str(run.paths.root)])

    assert "does not respond" in capsys.readouterr().err
    assert read_rules(file).ordered == Rules(limits=Limits(attempts=2))
