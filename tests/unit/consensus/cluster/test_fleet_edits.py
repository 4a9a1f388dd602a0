"""Concurrent fleet edits are merged. A conflicting edit is rejected with the current value."""

import itertools
import random

import msgspec
import pytest

from engine.consensus.cluster.fleet_edits import (
    Edit,
    Edits,
    apply_edits,
    decode_edits,
    edits_between,
)
from engine.core.codec import Malformed, encode
from engine.core.types import FleetEdited, Policy
from engine.observe.fleet.manifest import CallSpec, Permit, ServiceSpec, Slo
from tests.cluster_harness import MANIFEST, OPERATOR, PAYMENTS, ClusterHarness

replace = msgspec.structs.replace
KEY_PATH = ("service", "payments", "may", "*")


def with_spec(fleet, name, **changes):
    return replace(
        fleet,
        service=tuple(replace(it, **changes) if it.name == name else it for it in fleet.service),
    )


def test_two_concurrent_edits_both_take_effect() -> None:
    trusted = with_spec(MANIFEST, "payments", modes={"*": Policy.AUTO})
    renamed = with_spec(MANIFEST, "payments", aliases=("billing",))

    first, second = edits_between(MANIFEST, trusted), edits_between(MANIFEST, renamed)
    both = apply_edits(apply_edits(MANIFEST, first), second)

    assert [it.at for it in first] == [KEY_PATH]
    assert both.spec("payments").modes == {"*": Policy.AUTO}
    assert both.spec("payments").aliases == ("billing",)


def test_the_second_edit_of_the_same_value_is_rejected_with_the_current_value() -> None:
    auto = with_spec(MANIFEST, "payments", modes={"*": Policy.AUTO})
    ask = with_spec(MANIFEST, "payments", modes={"*": Policy.ASK})

    with pytest.raises(
        Malformed,
        match='service payments may \\* was changed by another command and is "auto" by now',
    ):
        apply_edits(auto, edits_between(MANIFEST, ask))


def test_edits_can_turn_any_fleet_into_any_other() -> None:
    rng = random.Random(7)
    fleets = [MANIFEST]
    for step in range(40):
        fleet = fleets[-1]
        spec = rng.choice(fleet.service)
        match rng.randrange(6):
            case 0:
                new = ServiceSpec(f"new-{step}", "http", "1")
                fleet = replace(fleet, service=(*fleet.service, new))
            case 1 if len(fleet.service) > 2:
                fleet = replace(
                    fleet,
                    service=tuple(it for it in fleet.service if it != spec),
                    call=tuple(it for it in fleet.call if it.callee != spec.name),
                    slo=replace(fleet.slo, service=""),
                    permit=(),
                )
            case 2:
                fleet = with_spec(fleet, spec.name, release=str(step), job=bool(step % 2))
            case 3:
                call = CallSpec(f"caller-{step}", spec.name)
                fleet = replace(fleet, call=(*fleet.call, call))
            case 4:
                fleet = replace(fleet, slo=replace(fleet.slo, service=spec.name))
            case 5:
                slo = Slo(f"page-{step}", 990, 1_000, 1_000)
                permit = Permit(spec.name, "restart-service", 2, 60_000, 1)
                fleet = replace(fleet, extra_slos=(slo,), permit=(permit,))
        fleets.append(fleet)

    for before, after in itertools.pairwise(fleets):
        assert apply_edits(before, edits_between(before, after)) == after


@pytest.mark.parametrize(
    ("edit", "why"),
    [
        (Edit((), b"", b""), "no such fleet setting"),
        (Edit(("nonsense",), b"", b""), "no such fleet setting"),
        (Edit(("service", "gone", "release"), b"", encode("2")), "gone no longer exists"),
        (Edit(("service", "payments", "nonsense"), b"", encode("2")), "no such fleet setting"),
        (Edit(("service", "payments", "release", "x"), b"", encode("2")), "no such fleet setting"),
        (Edit(("service", "new"), b"", b"\xc1"), "invalid value"),
        (Edit(("service", "new"), b"", encode({"name": "rm -rf"})), "service new"),
        (Edit(("earns_trust",), encode(False), encode("maybe")), "earns_trust"),
    ],
)
def test_an_invalid_edit_is_rejected_with_its_path(edit, why) -> None:
    with pytest.raises(Malformed, match=why):
        apply_edits(MANIFEST, [edit])


def test_a_command_holds_at_least_one_edit_and_at_most_the_limit() -> None:
    edit = Edit(KEY_PATH, b"", encode("auto"))

    assert decode_edits(encode(Edits((edit,)))).edits == (edit,)
    with pytest.raises(Malformed, match="0 changes"):
        decode_edits(encode(Edits(())))
    with pytest.raises(Malformed, match="bytes"):
        decode_edits(bytes(70_000))


def test_a_fleet_reports_the_format_that_it_requires() -> None:
    assert MANIFEST.format == 1
    assert with_spec(MANIFEST, "payments", aliases=("billing",)).format == 2
    assert with_spec(MANIFEST, "payments", job=True).format == 3
    assert replace(MANIFEST, permit=(Permit(PAYMENTS, "restart-service", 1, 1, 1),)).format == 3


def test_concurrent_edit_commands_all_take_effect() -> None:
    harness = ClusterHarness()
    seen = harness.state_machine.manifest
    names = [spec.name for spec in seen.service][:5]

    for name in names:
        wanted = with_spec(seen, name, modes={"*": Policy.AUTO})
        assert harness.submit(OPERATOR, harness.edited(wanted))[0].kind == "edited"
    late = harness.edited(with_spec(seen, names[0], modes={"*": Policy.ASK}))
    assert (
        'was changed by another command and is "auto" by now'
        in harness.submit(OPERATOR, late)[0].note
    )
    harness.begin_epoch()

    for name in names:
        assert harness.state_machine.manifest.spec(name).modes == {"*": Policy.AUTO}


def test_an_edit_with_a_different_bootstrap_fleet_is_rejected() -> None:
    harness = ClusterHarness()
    wanted = replace(MANIFEST, earns_trust=True)
    edits = Edits(
        edits_between(MANIFEST, wanted), encode(with_spec(MANIFEST, "payments", job=True))
    )

    why = harness.submit(OPERATOR, FleetEdited(harness.command(), encode(edits)))[0].note

    assert (
        why == "the list of services differs from the one that this cluster was bootstrapped with"
    )
