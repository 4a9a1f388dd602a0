"""The engine's operator endpoint, and which generation of an agent is started from disk."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import msgspec
import pytest

from engine.consensus.cluster.agent_generations import active_key_version, publish_claim, read_claim
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.operator_requests import (
    ClusterConfigStatus,
    ClusterStatusRequest,
    OperatorRequest,
    PolicyStatus,
    PolicyStatusRequest,
    ReplacementStatus,
    ReplacementStatusRequest,
    StartSuccessorRequest,
    SubmitChangeRequest,
    read_operator_request,
    sign_operator_request,
)
from engine.consensus.cluster.policy import EscalationConfig, Limits, Rules
from engine.consensus.ledger.replay import Replay
from engine.consensus.vote_log import VotesDamaged
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, encode
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Child, ProcessState, Supervisor
from engine.core.signing import Domain
from engine.core.types import (
    AgentId,
    AuthorId,
    AutomationFrozen,
    CommandId,
    EquivocationProven,
    OperatorRole,
    Submission,
)
from engine.server import start
from engine.server.agent.agent_replacement import AgentReplacementManager, agent_children
from engine.server.agent.agent_successor import new_key
from engine.server.nodes.enrolment import set_hosted_agents
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    DETECTION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.unit.consensus.ledger.chronicle import Chronicle
from tests.until import until

NOW_MS = SystemClock().unix_ms()


class Startless(Supervisor):
    """A supervisor that only records what it is asked to run."""

    def __init__(self) -> None:
        super().__init__(SystemClock(), lambda _states: None)
        self.added: list[Child] = []
        self.retired: list[str] = []

    async def retire(self, name: str) -> None:
        self.retired.append(name)

    def add(self, child: Child) -> None:
        self.added.append(child)
        self._children[child.name] = child

    @property
    def states(self) -> list[ProcessState]:
        return [ProcessState(child.name, 1, 0) for child in self._children.values()]


class FakeOperatorEndpoint:
    """The engine's side of the operator endpoint, without an engine."""

    def __init__(self, directory: Path, harness: ClusterHarness) -> None:
        self.harness = harness
        self.paths = DataPaths(directory).make()
        self.supervisor = Startless()
        self.relayed: list[Submission] = []
        self.replay = Replay(harness.state_machine)
        self.replacements = AgentReplacementManager(
            self.paths, self.replay, VERIFIER, self.supervisor, SystemClock(), self._relay
        )

    def _relay(self, submission: Submission, _payload: bytes) -> str:
        self.relayed.append(submission)
        return ""

    def send_request(self, request: OperatorRequest, by: AuthorId = OPERATOR) -> str:
        return self.replacements.answer(sign_operator_request(request, signer_of(by)))

    def who(self, at_ms: int | None = None) -> tuple[bytes, AuthorId, int]:
        return (
            self.harness.genesis.cluster,
            OPERATOR,
            SystemClock().unix_ms() if at_ms is None else at_ms,
        )


@pytest.fixture
def endpoint(tmp_path: Path) -> FakeOperatorEndpoint:
    return FakeOperatorEndpoint(tmp_path, ClusterHarness(evidence_checker=lambda *_: True))


def test_a_successor_is_started_once_however_often_it_is_requested(
    endpoint: FakeOperatorEndpoint,
) -> None:
    request = StartSuccessorRequest(*endpoint.who(), COMMUNICATION)  # type: ignore[arg-type]

    answers = {endpoint.send_request(request) for _ in range(3)}

    assert answers == {'{"generation":1}'}
    (child,) = endpoint.supervisor.added
    assert child.argv[-4:] == ["--id", "communication-1", "--generation", "1"]


@pytest.mark.parametrize(
    ("change", "by", "why"),
    [
        ({"agent": AgentId(AuthorId("nobody-1"))}, OPERATOR, "unknown agent 'nobody-1'"),
        ({"at_ms": 1}, OPERATOR, "has expired"),
        (
            {"cluster": b"x" * 32},
            OPERATOR,
            "the request is not signed by an operator of this cluster",
        ),
        (
            {"operator": AuthorId(DETECTION)},
            DETECTION,
            "the request is not signed by an operator of this cluster",
        ),
        ({}, DETECTION, "the signature is invalid"),
    ],
)
def test_a_rejected_request_gives_the_reason(
    endpoint: FakeOperatorEndpoint, change: dict[str, object], by: AuthorId, why: str
) -> None:
    request = StartSuccessorRequest(*endpoint.who(), COMMUNICATION)  # type: ignore[arg-type]

    answer = endpoint.send_request(msgspec.structs.replace(request, **change), by)

    assert answer.startswith("refused: ")
    assert why in answer
    assert not endpoint.supervisor.added


def test_an_operator_without_the_admin_role_starts_no_process(
    endpoint: FakeOperatorEndpoint,
) -> None:
    ana = AuthorId("ana")
    endpoint.harness.submit(OPERATOR, endpoint.harness.appointed(ana, OperatorRole.RESPOND))
    endpoint.harness.begin_epoch()
    cluster, _, now_ms = endpoint.who()

    answer = endpoint.send_request(StartSuccessorRequest(cluster, ana, now_ms, COMMUNICATION), ana)  # type: ignore[arg-type]
    status = msgspec.json.decode(
        endpoint.send_request(ClusterStatusRequest(cluster, ana, now_ms, CommandId("")), ana),  # type: ignore[arg-type]
        type=ClusterConfigStatus,
    )

    assert answer == "refused: this operator's role does not allow the operation"
    assert not endpoint.supervisor.added
    assert (status.people[ana], status.people[OPERATOR]) == (
        OperatorRole.RESPOND,
        OperatorRole.GOVERN,
    )


@pytest.mark.parametrize("raw", [b"", b"x" * 10, b"\x92\xc4\x00\xc4\x00", bytes(200)])
def test_bytes_that_are_not_a_request_are_rejected(
    endpoint: FakeOperatorEndpoint, raw: bytes
) -> None:
    assert endpoint.replacements.answer(raw).startswith("refused: ")


def test_no_agent_is_replaced_if_more_than_f_are_proven_byzantine(
    endpoint: FakeOperatorEndpoint,
) -> None:
    for culprit in AGENTS[1:3]:
        endpoint.harness.submit(DETECTION, EquivocationProven(culprit, "double-commit", b"1", b"2"))

    answer = endpoint.send_request(StartSuccessorRequest(*endpoint.who(), COMMUNICATION))  # type: ignore[arg-type]

    assert "more than 1 agents are proven Byzantine" in answer


def test_a_change_is_forwarded_only_if_the_requesting_operator_signed_it(
    endpoint: FakeOperatorEndpoint,
) -> None:
    _, own = endpoint.harness.sign(OPERATOR, endpoint.harness.replaced(COMMUNICATION))
    _, other = endpoint.harness.sign(DETECTION, AutomationFrozen(endpoint.harness.command()))

    assert endpoint.send_request(SubmitChangeRequest(*endpoint.who(), own)) == "{}"  # type: ignore[arg-type]
    assert "signed by another operator" in endpoint.send_request(
        SubmitChangeRequest(*endpoint.who(), other)
    )  # type: ignore[arg-type]
    assert [it.author for it in endpoint.relayed] == [OPERATOR]


def test_the_status_shows_pending_and_ignored_replacements(endpoint: FakeOperatorEndpoint) -> None:
    def fetch_status() -> ReplacementStatus:
        answer = endpoint.send_request(ReplacementStatusRequest(*endpoint.who(), COMMUNICATION))  # type: ignore[arg-type]
        return msgspec.json.decode(answer, type=ReplacementStatus)

    bad = msgspec.structs.replace(endpoint.harness.replaced(COMMUNICATION), claim=bytes(64))
    endpoint.replacements.followed(endpoint.harness.submit(OPERATOR, bad))
    assert fetch_status().objection == "the sender did not prove to hold this key"
    change = endpoint.harness.replaced(COMMUNICATION)
    endpoint.replacements.followed(endpoint.harness.submit(OPERATOR, change))

    found = fetch_status()

    assert (found.objection, found.pending_key, found.epoch) == ("", change.public_key, 0)


def test_the_policy_status_shows_active_pending_and_ignored_changes(
    endpoint: FakeOperatorEndpoint,
) -> None:
    harness, wanted = endpoint.harness, Rules(limits=Limits(attempts=2))

    def fetch_status() -> PolicyStatus:
        answer = endpoint.send_request(PolicyStatusRequest(*endpoint.who()))  # type: ignore[arg-type]
        return msgspec.json.decode(answer, type=PolicyStatus)

    assert fetch_status().rules == harness.rules
    assert (fetch_status().since_epoch, fetch_status().since_entry, fetch_status().pending) == (
        0,
        1,
        None,
    )
    again = harness.configured(harness.rules)
    endpoint.replacements.followed(harness.submit(OPERATOR, again))
    found = fetch_status()
    assert (found.answered, found.pending) == (again.command, None)
    assert found.objection == "this policy is already in effect or pending"
    counts = harness.configured(wanted)
    endpoint.replacements.followed(harness.submit(OPERATOR, counts))
    found = fetch_status()
    assert (found.answered, found.objection, found.pending) == (counts.command, "", wanted)

    for _ in range(2):
        epoch_config = harness.state_machine.changes.build_next_config(bytes(32))
        harness.state_machine.begin(epoch_config)
        harness.genesis = epoch_config
        harness.submit(OPERATOR, harness.replaced(COMMUNICATION, f"in epoch {epoch_config.epoch}"))

    found = fetch_status()
    assert (found.epoch, found.policy, found.rules) == (2, wanted.digest, wanted)
    assert (found.since_epoch, found.since_entry) == (1, 49)


def test_escalation_settings_do_not_leave_the_engine(tmp_path: Path) -> None:
    secret = EscalationConfig(webhook="https://hooks.example/secret")
    endpoint = FakeOperatorEndpoint(tmp_path, ClusterHarness(Rules(handover=secret)))

    answer = endpoint.send_request(PolicyStatusRequest(*endpoint.who()))  # type: ignore[arg-type]

    found = msgspec.json.decode(answer, type=PolicyStatus)
    assert found.policy == Rules(handover=secret).digest
    assert found.rules == Rules()
    assert "secret" not in answer


async def test_a_replaced_agent_is_stopped_only_once_the_old_epoch_no_longer_needs_it(
    tmp_path: Path,
) -> None:
    chronicle, endpoint = (
        Chronicle(tmp_path),
        FakeOperatorEndpoint(tmp_path / "run", ClusterHarness()),
    )
    for entry in chronicle.entries[: chronicle.last_of_first]:
        endpoint.replacements.followed(endpoint.replay.apply(entry))
    await asyncio.sleep(0)
    assert endpoint.harness.state_machine.genesis.epoch == 1
    assert endpoint.supervisor.retired == []

    endpoint.replacements.on_message("ordered.detection-1", encode(chronicle.began(voters=3)))
    await asyncio.sleep(0)
    assert endpoint.supervisor.retired == []

    endpoint.replacements.on_message("ordered.detection-1", encode(chronicle.began()))
    await asyncio.sleep(0)
    assert endpoint.supervisor.retired == [COMMUNICATION]


async def test_entries_of_the_next_epoch_prove_too_that_the_old_one_has_ended(
    tmp_path: Path,
) -> None:
    chronicle, endpoint = (
        Chronicle(tmp_path),
        FakeOperatorEndpoint(tmp_path / "run", ClusterHarness()),
    )

    for entry in chronicle.entries:
        endpoint.replacements.followed(endpoint.replay.apply(entry))
    await asyncio.sleep(0)

    assert endpoint.supervisor.retired == [COMMUNICATION]


def test_requests_have_their_own_signature_domain() -> None:
    harness = ClusterHarness()
    request = sign_operator_request(
        StartSuccessorRequest(harness.genesis.cluster, OPERATOR, NOW_MS, COMMUNICATION),
        signer_of(OPERATOR),
    )
    _, submission = harness.sign(OPERATOR, AutomationFrozen(harness.command()))

    assert read_operator_request(request, harness.genesis, VERIFIER, NOW_MS).at_ms == NOW_MS
    with pytest.raises(Malformed):
        read_operator_request(submission, harness.genesis, VERIFIER, NOW_MS)
    assert len({Domain.OPERATOR_REQUEST, Domain.SUBMISSION, Domain.CLAIM, Domain.CONSENSUS}) == 4


# --- what is on disk --------------------------------------------------------------------------------


def epoch_config_with(harness: ClusterHarness, key: bytes) -> Genesis:
    """Return the next epoch, in which the fifth agent has ``key``."""
    change = msgspec.structs.replace(harness.replaced(COMMUNICATION))
    harness.submit(OPERATOR, change)
    epoch_config = harness.state_machine.changes.build_next_config(bytes(32))
    assert isinstance(epoch_config, EpochConfig)
    agents = tuple(
        msgspec.structs.replace(it, public_key=key) if it.id == COMMUNICATION else it
        for it in epoch_config.agents
    )
    return msgspec.structs.replace(epoch_config, agents=agents)


def test_the_active_agent_and_a_waiting_successor_are_both_started(
    tmp_path: Path,
) -> None:
    harness, paths = ClusterHarness(), DataPaths(tmp_path).make()
    for key_version in (1, 2):
        signer = new_key(paths, COMMUNICATION, key_version)
        publish_claim(paths, COMMUNICATION, key_version, harness.genesis, signer)
    claimed = read_claim(paths.claim(COMMUNICATION, 1))
    assert claimed is not None
    assert claimed.holds(harness.genesis, VERIFIER)
    after = epoch_config_with(harness, claimed.public_key)

    def names(epoch_config: Genesis | None, elsewhere: Sequence[AgentId] = ()) -> list[str]:
        children = agent_children(paths, [COMMUNICATION], epoch_config, elsewhere)
        return [f"{it.name}:{it.argv[-1]}" for it in children]

    assert active_key_version(paths, COMMUNICATION, harness.genesis) == 0
    assert active_key_version(paths, COMMUNICATION, after) == 1
    first = "communication-1:communication-1"
    assert names(harness.genesis) == [first, "communication-1.next:2"]
    assert names(after) == ["communication-1:1", "communication-1.next:2"]
    assert names(after, [COMMUNICATION]) == ["communication-1:1", "communication-1.next:2"]
    assert names(harness.genesis, [COMMUNICATION]) == ["communication-1.next:2"]
    assert names(None) == [first, "communication-1.next:2"]


def claim_remotely(paths: DataPaths, key_version: int, epoch_config: Genesis) -> bytes:
    """Have a successor on another node claim the fifth agent's seat, and return its key."""
    signer = signer_of(AuthorId(f"afar-{key_version}"))
    publish_claim(paths, COMMUNICATION, key_version, epoch_config, signer)
    return signer.public_key


def test_a_successor_here_is_another_one_than_that_on_another_machine(
    endpoint: FakeOperatorEndpoint,
) -> None:
    claim_remotely(endpoint.paths, 1, endpoint.harness.genesis)

    answer = endpoint.send_request(StartSuccessorRequest(*endpoint.who(), COMMUNICATION))  # type: ignore[arg-type]

    assert answer == '{"generation":2}'


def test_an_agent_runs_here_until_its_key_on_another_node_takes_effect(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness, paths = ClusterHarness(), DataPaths(tmp_path).make()
    after = epoch_config_with(harness, claim_remotely(paths, 1, harness.genesis))
    set_hosted_agents(paths, "db1", {COMMUNICATION: 1})

    def has_process(epoch_config: Genesis) -> bool:
        monkeypatch.setattr(start, "_last_epoch_config", lambda _: epoch_config)
        return COMMUNICATION in {it.name for it in start.swarm_children(paths, 5)}

    assert has_process(harness.genesis)
    assert not has_process(after)


def test_a_successor_without_the_votes_that_its_key_may_have_cast_is_void(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path).make()
    first = new_key(paths, COMMUNICATION, 1)
    again = new_key(paths, COMMUNICATION, 1)
    (paths.successor(COMMUNICATION, 1) / "votes").unlink()

    assert again.public_key == first.public_key
    with pytest.raises(VotesDamaged, match="Give it a new key"):
        new_key(paths, COMMUNICATION, 1)


def test_a_damaged_claim_is_named(tmp_path: Path) -> None:
    path = tmp_path / "x.claim"
    assert read_claim(path) is None
    path.write_text("{")

    with pytest.raises(Malformed, match="Remove the file, and its agent will write it again"):
        read_claim(path)


async def test_a_retired_child_is_ended_and_its_successor_takes_its_name(tmp_path: Path) -> None:
    supervisor = Supervisor(SystemClock(), lambda _states: None)
    for name in ("old", "new"):
        supervisor.add(Child(name, ["sleep", "60"], tmp_path / f"{name}.err"))
    await until(lambda: all(state.pid for state in supervisor.states))
    pids = {state.name: state.pid for state in supervisor.states}

    await supervisor.retire("old")
    supervisor.rename("new", "old")

    assert [(it.name, it.pid) for it in supervisor.states] == [("old", pids["new"])]
    await supervisor.stop()
