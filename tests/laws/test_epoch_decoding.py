"""Any bytes given as an epoch configuration, claim or request decode or give one clear error."""

from pathlib import Path

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from engine.consensus.cluster.agent_generations import read_claim
from engine.consensus.cluster.operator_requests import (
    StartSuccessorRequest,
    read_operator_request,
    sign_operator_request,
)
from engine.consensus.cluster.policy import Rules, decode_rules
from engine.consensus.effects import EpochStartProof
from engine.consensus.epochs import SavedEpochState
from engine.consensus.ledger.epoch_file import read_unverified_epoch_proofs
from engine.core.codec import Malformed, decode, encode
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    OPERATOR,
    VERIFIER,
    ClusterHarness,
    signer_of,
)

HARNESS = ClusterHarness()
HARNESS.submit(OPERATOR, HARNESS.replaced(COMMUNICATION))
HARNESS.submit(OPERATOR, HARNESS.configured(Rules()))
BEGAN = encode(
    EpochStartProof(HARNESS.state_machine.changes.build_next_config(bytes(32)), (b"a", b"b"))
)
KEPT = encode(
    SavedEpochState(
        (HARNESS.state_machine.changes.build_next_config(bytes(32)),),
        tuple(HARNESS.state_machine.changes.ordered),
    )
)
SIGNED_REQUEST = sign_operator_request(
    StartSuccessorRequest(HARNESS.genesis.cluster, OPERATOR, 5, COMMUNICATION), signer_of(OPERATOR)
)


@st.composite
def damaged(draw: st.DrawFn, whole: bytes) -> bytes:
    """Draw arbitrary bytes, or ``whole`` with one byte changed or its end truncated."""
    match draw(st.integers(0, 2)):
        case 0:
            return draw(st.binary(max_size=200))
        case 1:
            return whole[: draw(st.integers(0, len(whole)))]
        case _:
            position = draw(st.integers(0, len(whole) - 1))
            changed = whole[position] ^ draw(st.integers(1, 255))
            return whole[:position] + bytes([changed]) + whole[position + 1 :]


@given(damaged(BEGAN) | damaged(KEPT))
def test_an_epoch_start_is_read_canonically_or_rejected(data: bytes) -> None:
    for kind in (EpochStartProof, SavedEpochState):
        try:
            assert encode(decode(data, kind)) == data
        except Malformed:
            continue


@given(damaged(Rules().encoded))
def test_an_applied_policy_is_read_canonically_or_rejected(data: bytes) -> None:
    try:
        rules = decode_rules(data)
    except Malformed:
        return
    assert rules.encoded == data


@given(damaged(SIGNED_REQUEST), st.integers(0, 10))
def test_a_modified_successor_request_is_not_authenticated(data: bytes, now_ms: int) -> None:
    try:
        request = read_operator_request(data, HARNESS.genesis, VERIFIER, now_ms)
    except Malformed:
        return
    assert data == SIGNED_REQUEST
    assert isinstance(request, StartSuccessorRequest)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.one_of(st.binary(max_size=100), st.text(max_size=100).map(str.encode)))
def test_a_file_with_invalid_content_is_named_in_the_error(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "file.json"
    path.write_bytes(data)

    for read in (read_unverified_epoch_proofs, read_claim):
        message = ""
        try:
            assert read(path) == ()
        except Malformed as error:
            message = str(error)
        assert not message or (str(path) in message and "Remove the file" in message)


def test_the_unmodified_fuzz_inputs_decode() -> None:
    assert decode(BEGAN, EpochStartProof).epoch_config.epoch == 1
    assert (
        decode(BEGAN, EpochStartProof).epoch_config.rules
        == decode(KEPT, SavedEpochState).epoch_configs[0].rules
        == Rules()
    )
    assert len(decode(KEPT, SavedEpochState).pending) == 2
    assert decode_rules(Rules().encoded) == Rules()
    assert read_operator_request(SIGNED_REQUEST, HARNESS.genesis, VERIFIER, 5).operator == OPERATOR
    assert len(AGENTS) == 5
