"""Scaling a Deployment, and the message shown when another tool controls its replica count."""

import msgspec
import pytest

from engine.core.types import RuntimeParameterKind, ServiceName, SetParameter
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import Deployment, Metadata, Spec
from engine.integrations.kubernetes.rollouts import Rollout
from engine.integrations.kubernetes.scaling import (
    Autoscaler,
    autoscalers_in,
    objection_to_scaling,
    scaling_patch,
)
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.platforms.custom_parameters import replicas_parameter

ORDERS = Kubernetes("prod", "shop", "orders", max_replicas=4)
HPA = """{"items": [{"kind": "HorizontalPodAutoscaler", "metadata": {"name": "by-load"}, "spec":
{"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "orders"}, "minReplicas": 1, "maxReplicas": 6}}]}"""


def _scale_action(old: int, new: int) -> SetParameter:
    return SetParameter(ServiceName("orders"), RuntimeParameterKind.REPLICAS, str(old), str(new))


def _rollout(*, paused: bool = False, **labels: str) -> Rollout:
    metadata = Metadata("orders", "uid-1", labels=labels)
    return Rollout(Deployment(metadata, Spec(replicas=2, paused=paused)), (), ())


def test_one_replica_can_be_added_up_to_the_configured_maximum() -> None:
    assert replicas_parameter(2, max_replicas=4) == (
        RuntimeParameter(RuntimeParameterKind.REPLICAS, "2", ("3",)),
    )
    assert replicas_parameter(4, max_replicas=4) == (
        RuntimeParameter(RuntimeParameterKind.REPLICAS, "4"),
    )
    assert replicas_parameter(0, max_replicas=4) == replicas_parameter(2, max_replicas=0) == ()


@pytest.mark.parametrize(
    ("rollout", "action", "autoscalers", "why"),
    [
        (_rollout(), _scale_action(2, 3), (), ""),
        (_rollout(), _scale_action(2, 3), None, "connect --print-permissions"),
        (
            _rollout(),
            _scale_action(2, 3),
            autoscalers_in(HPA),
            "controls the replica count, up to 6",
        ),
        (
            _rollout(**{"argocd.argoproj.io/instance": "a"}),
            _scale_action(2, 3),
            (),
            "Argo CD would undo",
        ),
        (_rollout(paused=True), _scale_action(2, 3), (), "rollout status deployment/orders"),
        (_rollout(paused=True), _scale_action(3, 2), (), ""),
    ],
)
def test_a_replica_count_managed_elsewhere_is_refused_with_the_next_step(
    rollout: Rollout, action: SetParameter, autoscalers: tuple[Autoscaler, ...] | None, why: str
) -> None:
    objection = objection_to_scaling(rollout, action, ORDERS, autoscalers)
    assert (why in objection) if why else not objection


def test_the_scale_patch_checks_the_expected_replica_count() -> None:
    patch = scaling_patch(_rollout().deployment, "2", "3")
    assert {"op": "test", "path": "/spec/replicas", "value": 2} in patch
    assert msgspec.json.encode(patch[-1]) == b'{"op":"replace","path":"/spec/replicas","value":3}'
