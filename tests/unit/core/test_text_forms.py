"""A value that a released format has only as text is read back as it was written."""

import pytest

from engine.core import exit_codes
from engine.core.exit_codes import ProcessExit, code_text, exit_in, signal_text
from engine.core.rejections import Rejection, is_rejection
from engine.core.text_forms import has_instance_label, instance_label
from engine.observe.checks.traffic.saturation import rule_detail, rules_in
from engine.outputs.summary.findings import as_past
from engine.remediation.actuator.socket_reply import format_refusal, refusal_reason
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.listed_operations import ListedOperation, operation_in


def test_every_exit_is_read_back():
    ends = {code_text(it): ProcessExit(code=it) for it in range(-1, 256)}
    ends |= {signal_text(it): ProcessExit(signal=it) for it in range(1, 65)}
    ends[exit_codes.UNKNOWN_SIGNAL] = ProcessExit(signal=0)
    ends[exit_codes.OOM_KILL] = ProcessExit(is_out_of_memory=True)
    for text, end in ends.items():
        assert exit_in(text) == end
        assert exit_in(exit_codes.with_restarts(text, 3)) == end._replace(has_failed=True)
        assert exit_in(exit_codes.with_error_state(text, "PM2")) == end._replace(has_failed=True)


@pytest.mark.parametrize(
    ("text", "is_crash", "was_killed"),
    [
        ("", False, False),
        ("stopped", False, False),
        ("code 0", False, False),
        ("code 143", False, False),
        ("code 1", True, False),
        ("signal", True, False),
        ("signal 15", False, True),
        ("signal 9, restarted 4 times", True, True),
        ("signal 11", True, False),
        ("out of memory", True, False),
        ("exited too quickly", True, False),
        ("code 0, started too often, so systemd gave up", True, False),
    ],
)
def test_the_exits_that_released_nodes_send_keep_their_meaning(text, is_crash, was_killed):
    assert (exit_in(text).is_crash, exit_in(text).was_killed) == (is_crash, was_killed)


@pytest.mark.parametrize(
    ("reason", "kind"),
    [
        ("a new epoch is about to begin; order it again in the new epoch", Rejection.SIGN_AGAIN),
        ("signed for the configuration of another cluster or epoch", Rejection.WRONG_EPOCH),
        ("8 changes already wait for the next epoch", Rejection.EPOCH_FULL),
        ("too many commands are pending", Rejection.BUSY),
        ("not signed by an operator of this cluster", Rejection.UNSIGNED),
        ("the signer is not authorized for this operation", Rejection.UNAUTHORIZED),
        ("no such operator", Rejection.UNKNOWN_OPERATOR),
        ("this invitation is used, withdrawn or over; ask an admin", Rejection.UNUSABLE_INVITATION),
        ("the sender did not prove to hold this key", Rejection.UNPROVEN_KEY),
        ("call was changed by another command and is nothing by now", Rejection.EDIT_CONFLICT),
    ],
)
def test_a_released_engines_rejection_has_exactly_its_kind(reason, kind):
    assert [it for it in Rejection if is_rejection(reason, it)] == [kind]
    assert refusal_reason(format_refusal(reason)) == refusal_reason(reason) == reason


@pytest.mark.parametrize("is_ignored", [False, True])
def test_a_listed_operation_is_read_back(is_ignored):
    operation = ListedOperation("agent-1", "tick", is_ignored)
    assert operation_in(operation.text) == operation


def test_a_label_is_found_only_for_its_own_service_and_node():
    text = f"{instance_label('shop', 'app-1')} has exited."
    assert has_instance_label(text, "app-1", "shop")
    assert not has_instance_label(text, "app")
    assert not has_instance_label(text, "app-1", "cart")


def test_a_rule_is_found_among_the_details():
    rule = rule_detail("the address", "nginx", "deny 192.0.2.1;")
    assert rules_in(["5 on GET /", rule]) == [rule]


def test_a_finding_has_its_own_past_form_and_keeps_its_node_when_it_is_cut():
    disk = FindingObject("mount", "/srv")
    summary = "/srv is full (0 bytes free). Largest file: a.log."
    finding = ShownFinding("1", "disk.full", disk, summary, node="db", past_summary="It was full.")
    assert finding.short_statement == "/srv is full (on node db)"
    assert as_past(finding).statement == "It was full (on node db)"
