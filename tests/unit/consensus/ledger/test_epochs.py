"""A two-epoch ledger is verified from the genesis alone, and rejected if a key is used outside its epoch."""

from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from engine.cli.admin.verify import VerificationFailed, verify
from engine.consensus.cluster.certificate import sign_body
from engine.consensus.cluster.epoch_config import EpochConfig, PolicyEpochStart
from engine.consensus.cluster.policy import DRILL_RULES, Automation
from engine.consensus.commit_certificate import InvalidProof, Seal
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.epoch_file import read_epoch_configs, write_epoch_proofs
from engine.consensus.ledger.follower import FollowerCore
from engine.consensus.ledger.reading import write_proof
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.ledger.verify import verify_ledger
from engine.consensus.messages import Commit, ReplicaStatusMessage
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import Malformed, decode, encode
from engine.core.types import Certificate, LedgerEntry, Policy, Signed, Submission
from engine.reports.incidents.replay import read_recording
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    restart,
    signer_of,
)
from tests.ledgers import parse_export, write_export
from tests.unit.consensus.ledger.chronicle import SUCCESSOR, Chronicle


@pytest.fixture(scope="module")
def chronicle(tmp_path_factory: pytest.TempPathFactory) -> Chronicle:
    return Chronicle(tmp_path_factory.mktemp("chronicle"))


def verified(chronicle: Chronicle, entries: list[LedgerEntry], seal: Seal | None) -> int:
    keys = chronicle.genesis.author_keys()
    return verify_ledger(chronicle.genesis, entries, seal, keys, VERIFIER).entries


def test_two_epochs_are_verified_from_the_genesis_alone(chronicle: Chronicle) -> None:
    assert chronicle.last_of_first == 48
    assert verified(chronicle, chronicle.entries, chronicle.seal()) == 49


def test_the_verify_command_reports_the_epoch_change(chronicle: Chronicle) -> None:
    path = chronicle.notary.directory / "ledger.jsonl"
    write_export(path, chronicle.genesis, chronicle.entries, chronicle.seal())

    found = list(verify(path, chronicle.notary.keys))

    assert any(
        "epoch 1 from entry 49," in line and "new key for communication-1" in line for line in found
    )
    assert parse_export(path.read_text()).entries == tuple(chronicle.entries)


Attack = Callable[[Chronicle], list[LedgerEntry]]
ATTACKS: dict[str, tuple[Attack, str]] = {
    "an entry of the second epoch signed by the first": (
        lambda it: [*it.entries[:48], it.entry(49, 0)], "from another epoch",
    ),
    "the replaced key among its signers": (
        lambda it: [*it.entries[:48], it.entry(49, 1, voters=(0, 1, 2, 4), old=True)],
        "vote: not signed by its sender",
    ),
    "the second epoch before its time": (
        lambda it: [*it.entries[:47], it.entry(48, 1)], "from another epoch",
    ),
    "the order for it left out": (
        lambda it: [it.entry(1, 0), *it.entries[1:]], "from another epoch",
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", ATTACKS)
def test_a_forged_epoch_change_is_rejected(chronicle: Chronicle, name: str) -> None:
    attack, why = ATTACKS[name]

    with pytest.raises(InvalidProof, match=why):
        verified(chronicle, attack(chronicle), None)


def test_a_seal_from_the_first_epoch_cannot_seal_the_second(chronicle: Chronicle) -> None:
    with pytest.raises(InvalidProof, match="not signed by a quorum"):
        verified(chronicle, chronicle.entries, chronicle.seal(epoch=0))


def test_a_reopened_ledger_resumes_in_either_epoch(chronicle: Chronicle, tmp_path: Path) -> None:
    path = tmp_path / "ledger.sqlite"
    for first, last in ((0, 1), (1, 40), (40, 48), (48, 49)):
        ledger = SqliteLedger(path, chronicle.genesis)
        ledger.append(chronicle.entries[first:last], 0)
        ledger.close()

    ledger = SqliteLedger(path, chronicle.genesis)

    assert ledger.head == chronicle.epochs.head
    assert ledger.epochs.epoch_configs == chronicle.epochs.epoch_configs
    ledger.close()


def test_a_follower_crosses_the_epoch_boundary_and_accepts_no_later_entry_early(
    chronicle: Chronicle,
) -> None:
    follower = FollowerCore(Epochs(Committee(chronicle.genesis, VERIFIER)))

    taken = [one for entry in chronicle.entries[:40] for one in follower.offer(entry)]
    early = follower.offer(chronicle.entries[48])
    taken += [one for entry in chronicle.entries[40:] for one in follower.offer(entry)]

    assert not early
    assert taken == chronicle.entries
    assert follower.head == chronicle.epochs.head
    assert follower.refused == 0


def test_a_follower_fetches_from_replicas_that_report_an_unknown_epoch(
    chronicle: Chronicle,
) -> None:
    follower = FollowerCore(Epochs(Committee(chronicle.genesis, VERIFIER)))
    status = ReplicaStatusMessage(chronicle.genesis.cluster, 1, 2, 0, True, 49, bytes(32), 48)

    follower.receive(AGENTS[2], chronicle.sign(2, status))

    assert follower.ahead() == [AGENTS[2]]
    assert follower.seal() is None


# --- epoch configurations for a standalone certificate --------------------------------------------


def test_epoch_configs_are_accepted_only_with_their_proofs(
    chronicle: Chronicle, tmp_path: Path
) -> None:
    path = tmp_path / "charters.json"
    assert read_epoch_configs(path, chronicle.genesis, VERIFIER) == [chronicle.genesis]

    write_epoch_proofs(path, [chronicle.began()])
    assert read_epoch_configs(path, chronicle.genesis, VERIFIER) == chronicle.epochs.epoch_configs

    write_epoch_proofs(path, [chronicle.began(voters=3)])
    with pytest.raises(Malformed, match="epoch 1: checkpoint proof without a quorum"):
        read_epoch_configs(path, chronicle.genesis, VERIFIER)
    path.write_bytes(b"[1]")
    with pytest.raises(Malformed, match="Remove the file"):
        read_epoch_configs(path, chronicle.genesis, VERIFIER)


def test_a_certificate_of_a_later_epoch_needs_that_epochs_config(
    chronicle: Chronicle, tmp_path: Path
) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    assert harness.attempt.body is not None
    body = msgspec.structs.replace(harness.attempt.body, epoch=1)
    signers = [*(signer_of(it) for it in AGENTS[:3]), signer_of(SUCCESSOR)]
    names = [*AGENTS[:3], COMMUNICATION]
    signatures = {name: sign_body(body, it) for name, it in zip(names, signers, strict=True)}
    path = tmp_path / "certificate.json"
    write_proof(Certificate(body, harness.proposal.plan, signatures), path)

    with pytest.raises(VerificationFailed, match="only epochs up to 0 can be verified"):
        list(verify(path, chronicle.notary.keys))
    write_epoch_proofs(tmp_path / "charters.json", [chronicle.began()])

    assert any("signed by" in line for line in verify(path, chronicle.notary.keys))


def test_evidence_verifies_when_other_clusters_are_also_trusted(
    chronicle: Chronicle, tmp_path: Path
) -> None:
    head = (chronicle.genesis.cluster, 1)
    votes = [Commit(*head, 4, 0, 49, bytes([byte]) * 32) for byte in (1, 2)]
    first, second = sorted(chronicle.sign(4, vote) for vote in votes)
    path = tmp_path / "evidence.json"
    write_proof(ByzantineEvidence(COMMUNICATION, "double-commit", first, second), path)
    write_epoch_proofs(tmp_path / "charters.json", [chronicle.began()])
    other = msgspec.structs.replace(chronicle.genesis, name="other")

    (found,) = verify(path, chronicle.notary.keys_beside(other))

    assert f"{COMMUNICATION} of cluster {chronicle.genesis.cluster.hex()[:12]}" in found


# --- policy changes -------------------------------------------------------------------------------

ASKS = msgspec.structs.replace(DRILL_RULES, automation=Automation(low=Policy.ASK))


class Rehearing:
    """A ledger in which an approval policy takes effect in epoch 1, followed by an approved plan."""

    def __init__(self, directory: Path) -> None:
        self.chronicle = Chronicle(directory, ASKS)
        entries, harness = self.chronicle.entries, self.chronicle.harness
        for entry in entries[:48]:
            for frame in entry.batch:
                harness.state_machine.apply(
                    1, decode(decode(frame, Signed).payload, Submission), frame
                )
        epoch_config = self.chronicle.epochs.epoch_configs[1]
        assert isinstance(epoch_config, EpochConfig)
        harness.state_machine.begin(epoch_config)
        harness.genesis = epoch_config
        # Make ``ClusterHarness`` continue at the ledger's current sequence number.
        harness.log = [(0, Submission(epoch_config.cluster, 0, OPERATOR, 0, ()), b"")] * len(
            entries
        )
        harness.open()
        harness.propose(restart())
        harness.accept(*AGENTS[:4])
        assert harness.status() is IncidentStatus.AWAITING_APPROVAL
        harness.approve()
        harness.certify()
        harness.act()
        for _, _, frame in harness.log[len(entries) :]:
            self.chronicle.add(frame, voters=(0, 1, 2, 4))


def test_a_policy_change_is_replayed_from_the_genesis_alone(tmp_path: Path) -> None:
    chronicle = Rehearing(tmp_path).chronicle
    path = chronicle.notary.directory / "ledger.jsonl"
    write_export(path, chronicle.genesis, chronicle.entries, chronicle.seal())

    found = list(verify(path, chronicle.notary.keys))

    assert any(
        "new key for communication-1; policy automation.low ask (was auto)" in line
        for line in found
    )
    assert any("1 incidents, 1 certificates" in line for line in found)
    assert any("1 action reports from the actuator" in line for line in found)


def test_playback_shows_each_epoch_with_its_own_policy(tmp_path: Path) -> None:
    chronicle = Rehearing(tmp_path).chronicle
    path = chronicle.notary.directory / "ledger.sqlite"
    ledger = SqliteLedger(path, chronicle.genesis)
    ledger.append(chronicle.entries, 0)
    ledger.close()

    swarms = [frame.state.swarm for frame in read_recording(path).frames]

    policies = [(it.epoch, it.policy) for it in swarms if it is not None]
    assert policies[46] == (0, "low auto, medium auto, high auto")
    assert policies[47] == policies[-1] == (1, "low ask, medium ask, high ask")


def test_a_tampered_policy_change_in_the_ledger_is_rejected(
    tmp_path: Path,
) -> None:
    chronicle = Chronicle(tmp_path, ASKS)
    (frame,) = chronicle.entries[0].batch
    changed = frame.replace(ASKS.encoded, encode(ASKS).replace(b"\xa3ask", b"\xa4auto", 1))
    lax = frame.replace(b"\xa3ask", b"\xa3aks", 1)
    assert frame not in (changed, lax)

    for forged in (changed, lax):
        with pytest.raises(InvalidProof):
            verified(chronicle, [chronicle.entry(1, 0, forged), *chronicle.entries[1:]], None)


def test_an_epoch_config_with_altered_rules_is_rejected_with_or_without_their_digest(
    tmp_path: Path,
) -> None:
    chronicle, path = Chronicle(tmp_path, ASKS), tmp_path / "charters.json"
    began = chronicle.began()
    write_epoch_proofs(path, [began])
    assert read_epoch_configs(path, chronicle.genesis, VERIFIER) == chronicle.epochs.epoch_configs
    begins = PolicyEpochStart(began.epoch_config.chain, DRILL_RULES)
    forged = msgspec.structs.replace(began.epoch_config, begins=begins, policy=DRILL_RULES.digest)

    write_epoch_proofs(path, [msgspec.structs.replace(began, epoch_config=forged)])
    with pytest.raises(Malformed, match="epoch 1"):
        read_epoch_configs(path, chronicle.genesis, VERIFIER)
    write_epoch_proofs(path, [began])
    path.write_bytes(path.read_bytes().replace(b'"low": "ask"', b'"low": "auto"'))
    with pytest.raises(Malformed, match="the epoch's rules do not match its policy hash"):
        read_epoch_configs(path, chronicle.genesis, VERIFIER)
