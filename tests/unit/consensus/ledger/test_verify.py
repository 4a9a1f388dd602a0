"""``main.py admin verify`` reports what it verified and detects any tampering."""

import base64
import json
import sqlite3
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

import main
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.certificate import sign_body
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Rules, write_rules
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.export import export_lines
from engine.consensus.ledger.reading import write_proof
from engine.consensus.messages import Commit
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import (
    Certificate,
    Digest,
    LedgerEntry,
    OutcomeKind,
    Signed,
    StepExecuted,
    Submission,
    UndoStepExecuted,
)
from tests.cluster_harness import AGENTS, DETECTION, ClusterHarness, restart, roll_back, signer_of
from tests.unit.consensus.ledger.ledger_writer import Notary


def resolved_incident() -> ClusterHarness:
    harness = ClusterHarness(probe=True)
    harness.run_to_acted(roll_back())
    harness.worsen()
    harness.submit(ACTUATOR, UndoStepExecuted(harness.certificate_name, 0, OutcomeKind.DONE))
    harness.run_to_acted(restart())
    harness.recover()
    harness.submit_probe_result(green=True, held_ms=6_000)
    return harness


@pytest.fixture
def notary(tmp_path: Path) -> Notary:
    return Notary(resolved_incident(), tmp_path / "run")


class Answer:
    """The command's output and exit code."""

    def __init__(self, code: int, out: str, err: str) -> None:
        self.code = code
        self.lines = out.splitlines()
        self.err = err

    @property
    def finding(self) -> str:
        """The output line that reports the verification failure."""
        false = [line for line in self.lines if line.startswith("FALSE ")]
        assert (self.code, len(false)) == (1, 1), self.lines
        assert self.err.count("\n") == 1
        assert "failed verification" in self.err
        return false[0]


Ask = Callable[..., Answer]


@pytest.fixture
def ask(capsys: pytest.CaptureFixture[str], notary: Notary) -> Ask:
    def run_verify(path: Path, *options: str, trust: Path | None = notary.keys) -> Answer:
        keys = [] if trust is None else ["--trust", str(trust)]
        code = main.main(["admin", "verify", *keys, *options, str(path)])
        captured = capsys.readouterr()
        return Answer(code, captured.out, captured.err)

    return run_verify


# --- valid input ----------------------------------------------------------------------------------


@pytest.mark.parametrize("form", ["export", "database"])
def test_a_complete_ledger_verifies_and_prints_a_summary(
    notary: Notary, ask: Ask, form: str
) -> None:
    answer = ask(getattr(notary, form)())

    text = "\n".join(answer.lines)
    assert answer.code == 0, text
    assert f"its keys are in {notary.keys}" in text
    assert f"{len(notary.entries)} entries, each committed by a quorum" in text
    assert "1 incidents, 2 certificates" in text
    assert "3 action reports from the actuator" in text


def test_verifying_a_database_leaves_it_as_it_is(notary: Notary, ask: Ask) -> None:
    path = notary.database()
    before = path.read_bytes()

    ask(path)

    assert path.read_bytes() == before


def test_pinned_keys_are_used_and_named(
    notary: Notary, ask: Ask, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    directory = tmp_path / "state" / "incident-commander" / "trust"
    directory.mkdir(parents=True)
    genesis_file.write(notary.genesis, directory / f"{notary.genesis.cluster.hex()}.json")

    answer = ask(notary.export(), trust=None)

    assert answer.code == 0
    assert f"pinned on this machine in {directory}" in answer.lines[0]


def test_without_any_keys_the_error_gives_the_fix(
    notary: Notary, ask: Ask, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))

    assert "Select the trusted keys with --trust KEYS" in ask(notary.export(), trust=None).finding


def test_list_of_keys_may_hold_other_clusters(notary: Notary, ask: Ask) -> None:
    keys = notary.keys_beside(ClusterHarness(name="other").genesis)

    assert ask(notary.export(), trust=keys).code == 0


def test_certificate_verifies_alone(notary: Notary, ask: Ask, tmp_path: Path) -> None:
    certificate = first_certificate(notary)
    readable, canonical = tmp_path / "certificate.json", tmp_path / "certificate"
    write_proof(certificate, readable)
    canonical.write_bytes(encode(certificate))

    for path in (readable, canonical):
        answer = ask(path)
        assert answer.code == 0
        assert "shop/checkout#1, attempt 1" in answer.lines[-1]


def test_evidence_verifies_alone(notary: Notary, ask: Ask, tmp_path: Path) -> None:
    head = (notary.genesis.cluster, 0)
    frames = sorted(notary.sign(0, Commit(*head, 0, 0, 1, bytes([byte]) * 32)) for byte in (1, 2))
    path = tmp_path / "evidence"

    answers = []
    for first, second in (frames, frames[::-1]):
        path.write_bytes(encode(ByzantineEvidence(DETECTION, "double-commit", first, second)))
        answers.append(ask(path))

    (good,) = (answer for answer in answers if answer.code == 0)
    assert f"{DETECTION} of cluster" in good.lines[0]


def first_certificate(notary: Notary) -> Certificate:
    certificate = notary.harness.incident.attempts[0].certificate
    assert certificate is not None
    return certificate


# --- attacks on the log ---------------------------------------------------------------------------


def with_batch(entry: LedgerEntry, *batch: bytes) -> LedgerEntry:
    return msgspec.structs.replace(entry, batch=batch)


@pytest.mark.parametrize("position", [0.0, 0.1, 0.3, 0.5, 0.7, 0.9, 1.0])
def test_changed_byte_in_an_export_is_found(notary: Notary, ask: Ask, position: float) -> None:
    path = notary.export()
    lines = path.read_text().splitlines()
    fields = json.loads(lines[3])
    data = bytearray(base64.b64decode(fields["entry"]))
    data[int((len(data) - 1) * position)] ^= 1
    fields["entry"] = base64.b64encode(data).decode()
    lines[3] = json.dumps(fields, separators=(",", ":"))
    path.write_text("\n".join(lines) + "\n")

    # The third entry is on the fourth line.
    finding = ask(path).finding
    assert "line 4" in finding or "entry 3" in finding


@pytest.mark.parametrize("column", ["entry", "chain"])
def test_changed_byte_in_a_database_is_found(notary: Notary, ask: Ask, column: str) -> None:
    path = notary.database()
    with sqlite3.connect(path) as database:
        (blob,) = database.execute(
            f"SELECT {column} FROM entries WHERE sequence_number=3"
        ).fetchone()
        changed = bytearray(blob)
        changed[len(changed) // 2] ^= 1
        database.execute(
            f"UPDATE entries SET {column}=? WHERE sequence_number=3", (bytes(changed),)
        )

    assert "entry 3" in ask(path).finding


def test_recomputed_chain_does_not_hide_a_change(notary: Notary, ask: Ask) -> None:
    entries = list(notary.entries)
    entries[2] = with_batch(entries[2], *entries[5].batch)

    # ``export`` recomputes the chain from the changed entries.
    assert (
        "entry 3: invalid commit vote: not a COMMIT for this batch"
        in ask(notary.export(entries)).finding
    )


def test_swapped_batches_are_found(notary: Notary, ask: Ask) -> None:
    entries = list(notary.entries)
    third, fourth = entries[2], entries[3]
    entries[2:4] = [with_batch(third, *fourth.batch), with_batch(fourth, *third.batch)]

    assert "entry 3: invalid commit vote" in ask(notary.export(entries)).finding


def test_missing_end_is_found(notary: Notary, ask: Ask) -> None:
    assert "entries are missing" in ask(notary.export(notary.entries[:-1])).finding


def test_missing_end_is_found_without_the_seal_too(notary: Notary, ask: Ask) -> None:
    path = notary.export()
    path.write_text("".join(export_lines(notary.genesis, notary.entries[:-1], None)))

    assert "no seal (the signed end of the ledger) at" in ask(path).finding
    accepted = ask(path, "--unsealed")
    assert accepted.code == 0
    assert "its end is NOT sealed" in "\n".join(accepted.lines)


def test_a_ledger_that_is_being_written_is_verified_once_it_is_sealed(
    notary: Notary, ask: Ask, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = notary.export(notary.entries, notary.seal(notary.entries[:-2]))
    Path(f"{path}-wal").touch()
    monkeypatch.setattr("engine.cli.admin.verify.SEAL_WAIT_S", 600.0)
    monkeypatch.setattr("engine.cli.admin.verify.time.sleep", lambda _: notary.export())

    result = ask(path)

    assert result.code == 0
    assert len(result.lines) == len(set(result.lines))


def test_a_seal_older_than_the_newest_entries_is_reported_as_such(notary: Notary, ask: Ask) -> None:
    path = notary.export(notary.entries, notary.seal(notary.entries[:-2]))

    finding = ask(path).finding

    assert "no quorum has sealed" in finding
    assert "missing" not in finding


def test_a_seal_with_too_few_signatures_is_found(notary: Notary, ask: Ask) -> None:
    entries = notary.entries[:-1]

    assert (
        "is not signed by a quorum of 4"
        in ask(notary.export(entries, notary.seal(entries, voters=3))).finding
    )


def test_missing_beginning_is_found(notary: Notary, ask: Ask) -> None:
    assert "entry 2 where entry 1 was expected" in ask(notary.export(notary.entries[1:])).finding


def test_entry_committed_by_too_few_is_found(notary: Notary, ask: Ask) -> None:
    entries = list(notary.entries)
    entries[4] = notary.entry(5, *entries[4].batch, voters=3)

    assert (
        "entry 5: 3 replicas committed it, but 4 are required"
        in ask(notary.export(entries)).finding
    )


def test_replaced_key_is_found(notary: Notary, ask: Ask) -> None:
    first = notary.genesis.agents[0]
    forged = msgspec.structs.replace(first, public_key=signer_of(DETECTION, "mallory's").public_key)
    notary.genesis = msgspec.structs.replace(
        notary.genesis, agents=(forged, *notary.genesis.agents[1:])
    )

    assert (
        "A key was replaced, or the file belongs to another cluster" in ask(notary.export()).finding
    )


def test_another_clusters_ledger_is_rejected(notary: Notary, ask: Ask, tmp_path: Path) -> None:
    other = Notary(ClusterHarness(name="other"), tmp_path / "other")

    assert "is not among the 1 trusted clusters" in ask(other.export()).finding


# --- attacks on the policy ------------------------------------------------------------------------


def resigned(notary: Notary, *submissions: Submission) -> Path:
    """Return the ledger with extra submissions at its end, all correctly committed and sealed."""
    for submission in submissions:
        payload = encode(submission)
        signer = signer_of(submission.author, notary.harness.name)
        frame = encode(Signed(payload, signer.sign(Domain.SUBMISSION, payload)))
        notary.entries.append(notary.entry(len(notary.entries) + 1, frame))
    return notary.export()


def report(notary: Notary, operation: StepExecuted | UndoStepExecuted) -> Submission:
    return Submission(notary.genesis.cluster, 0, ACTUATOR, 10_000, (operation,))


def test_action_without_a_certificate_is_found(notary: Notary, ask: Ask) -> None:
    path = resigned(notary, report(notary, StepExecuted(Digest(bytes(32)), 0, OutcomeKind.DONE)))

    assert "no complete certificate has that hash" in ask(path).finding


def test_action_before_its_certificate_was_complete_is_found(tmp_path: Path, ask: Ask) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify(*AGENTS[:3])
    harness.act()
    harness.certify(AGENTS[3])
    other = Notary(harness, tmp_path / "early")

    assert "no complete certificate has that hash" in ask(other.export(), trust=other.keys).finding


def test_an_undo_that_was_not_requested_is_found(tmp_path: Path, ask: Ask) -> None:
    harness = ClusterHarness()
    harness.run_to_acted(roll_back())
    harness.submit(ACTUATOR, UndoStepExecuted(harness.certificate_name, 0, OutcomeKind.DONE))
    other = Notary(harness, tmp_path / "undone")

    assert "no undo was requested" in ask(other.export(), trust=other.keys).finding


@pytest.mark.parametrize("name", ["policy.toml", "fleet.toml"])
def test_missing_policy_and_fleet_files_are_named(notary: Notary, ask: Ask, name: str) -> None:
    path = notary.export()
    (notary.directory / name).unlink()

    assert "policy.toml and fleet.toml are missing" in ask(path).finding


def test_another_policy_is_found(notary: Notary, ask: Ask) -> None:
    path = notary.export()
    write_rules(Rules(), notary.directory / "policy.toml")

    assert "policy.toml: the file does not match its hash in the genesis" in ask(path).finding


def test_only_real_signers_are_listed_and_terminal_escapes_are_removed(
    notary: Notary, ask: Ask, tmp_path: Path
) -> None:
    certificate = first_certificate(notary)
    forged = {"the-auditor": b"x" * 64, "\x1b[2J\x1b[1;1Hok": b"x" * 64}
    signed = {agent: sign_body(certificate.body, signer_of(agent)) for agent in AGENTS[:4]}
    more = msgspec.structs.replace(
        certificate, signatures={**signed, AGENTS[4]: b"x" * 64, **forged}
    )
    path = tmp_path / "certificate.json"
    write_proof(more, path)

    answer = ask(path)

    assert answer.code == 0, answer.lines
    assert answer.lines[-1].endswith(f"signed by {', '.join(sorted(signed))}")


def test_a_failure_message_contains_no_terminal_escapes(ask: Ask, tmp_path: Path) -> None:
    path = tmp_path / "certificate\x1b[2J.json"
    path.write_text("{}")

    answer = ask(path)

    assert "\x1b" not in answer.finding + answer.err


# --- attacks on a certificate ---------------------------------------------------------------------


def test_another_clusters_certificate_is_found(notary: Notary, ask: Ask, tmp_path: Path) -> None:
    other = ClusterHarness(name="other")
    other.run_to_acted(roll_back())
    certificate = other.incident.attempts[0].certificate
    assert certificate is not None
    pasted = msgspec.structs.replace(
        certificate,
        body=msgspec.structs.replace(certificate.body, cluster=notary.genesis.cluster),
    )
    path = tmp_path / "certificate.json"

    write_proof(certificate, path)
    assert "belongs to another cluster" in ask(path).finding
    write_proof(pasted, path)
    assert "was signed under" in ask(path).finding or "valid signatures" in ask(path).finding


def test_certificate_for_another_plan_is_found(notary: Notary, ask: Ask, tmp_path: Path) -> None:
    path = tmp_path / "certificate.json"
    write_proof(msgspec.structs.replace(first_certificate(notary), plan=restart()), path)

    assert "does not match the plan" in ask(path).finding


def test_certificate_with_too_few_signatures_is_found(
    notary: Notary, ask: Ask, tmp_path: Path
) -> None:
    certificate = first_certificate(notary)
    few = {agent: sign_body(certificate.body, signer_of(agent)) for agent in AGENTS[:3]}
    path = tmp_path / "certificate.json"
    write_proof(msgspec.structs.replace(certificate, signatures=few), path)

    assert "has 3 valid signatures; the quorum is 4" in ask(path).finding


@pytest.mark.parametrize(
    "data", [b"", b"{}", b"\x80", b"[]", b"SQLite format 3\0", b'{"genesis":1}', b"\xff" * 64]
)
def test_an_unrecognised_file_is_named(ask: Ask, tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "what.bin"
    path.write_bytes(data)

    assert str(path) in ask(path).finding


def test_a_missing_file_is_reported_as_missing_and_not_as_invalid(ask: Ask, tmp_path: Path) -> None:
    answer = ask(tmp_path / "none")

    assert (answer.code, answer.lines) == (1, [])
    assert f"{tmp_path / 'none'}: the file is missing" in answer.err
    assert "failed verification" not in answer.err
