"""Orchestrator commands are shown as a user would type them, and unsafe names are rejected."""

import msgspec
import pytest

from engine.core.codec import Malformed
from engine.core.types import (
    Action,
    InstanceId,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.systemd.binding import Systemd
from engine.remediation.resources.bindings import Binding, describe_action, describe_adjustment
from engine.remediation.resources.validation import read_resources

NAME, PROCESS_INSTANCE = ServiceName("orders"), InstanceId(1, 1, "1.1")
RESTART, BACK = RestartService(NAME, PROCESS_INSTANCE), RollBack(NAME, PROCESS_INSTANCE, "1.0")
UNIT = Systemd("orders.service", release_link="/srv/orders/current")
CLUSTER = Kubernetes("prod", "shop", "orders")
SWAP = 'ln -sfn "$(dirname "$(readlink /srv/orders/current)")"/1.0 /srv/orders/current'


@pytest.mark.parametrize(
    ("binding", "action", "typed"),
    [
        (
            UNIT,
            RESTART,
            "systemctl reset-failed orders.service; systemctl restart orders.service",
        ),
        (
            UNIT,
            BACK,
            f"{SWAP}; systemctl reset-failed orders.service; systemctl restart orders.service",
        ),
        (
            Systemd("a@1.service", user=True),
            RESTART,
            "systemctl --user reset-failed a@1.service; systemctl --user restart a@1.service",
        ),
        (Systemd("orders"), BACK, "nothing: no release_link is set"),
        (Docker("orders"), RESTART, "docker restart orders"),
        (Compose("shop", "orders"), RESTART, "docker compose -p shop restart --no-deps orders"),
        (
            CLUSTER,
            RESTART,
            "kubectl --context prod --namespace shop rollout restart deployment/orders",
        ),
    ],
)
def test_a_command_is_shown_as_it_is_typed(binding: Binding, action: Action, typed: str) -> None:
    assert describe_action(binding, action) == typed


@pytest.mark.parametrize(
    ("table", "why"),
    [
        ({"type": "systemd", "unit": "--all"}, "unit is '--all'"),
        ({"type": "systemd", "unit": "*.service"}, "such as 'orders.service'"),
        ({"type": "systemd", "unit": "a", "release_link": "current"}, "absolute path"),
        (
            {"type": "systemd", "unit": "a", "release_link": "/srv/current/"},
            "without a trailing slash",
        ),
        ({"type": "docker", "container": "-v"}, "container is '-v'"),
        ({"type": "docker", "name": "a"}, "docker takes container"),
        ({"type": "compose", "project": "shop", "service": ""}, "service is ''"),
        ({"type": "compose", "project": "shop"}, "missing required field `service`"),
        (
            {"type": "kubernetes", "context": "-x", "namespace": "a", "deployment": "b"},
            "context is '-x'",
        ),
        (
            {"type": "kubernetes", "context": "", "namespace": "a/b", "deployment": "b"},
            "namespace is 'a/b'",
        ),
    ],
)
def test_a_name_that_a_tool_would_misinterpret_is_rejected(
    table: dict[str, object], why: str
) -> None:
    with pytest.raises(Malformed, match=r"resources\.orders") as caught:
        read_resources({"orders": table})
    assert why in str(caught.value)


def test_settings_are_read_as_they_are_documented() -> None:
    text = '{"type": "kubernetes", "context": "prod", "namespace": "shop", "deployment": "orders"}'
    table = msgspec.json.decode(text)
    assert msgspec.convert(read_resources({"orders": table})["orders"], Binding) == CLUSTER


def test_scaling_is_shown_as_a_command_and_only_where_it_is_allowed() -> None:
    more = SetParameter(NAME, RuntimeParameterKind.REPLICAS, "2", "3", lapses_s=20)
    growing = Kubernetes("prod", "shop", "orders", max_replicas=4)
    typed = "scale deployment/orders --current-replicas=2 --replicas=3"
    assert describe_adjustment(growing, more) == f"kubectl --context prod --namespace shop {typed}"
    assert (
        describe_adjustment(CLUSTER, more)
        == describe_adjustment(Compose("shop", "orders"), more)
        == ""
    )
    assert describe_adjustment(Compose("shop", "orders", max_replicas=4), more) == (
        "docker compose -p shop up -d --no-recreate --scale orders=3 orders"
    )
