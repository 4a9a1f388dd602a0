"""Runtime parameters in a settings file: syntax, validation, and compatibility with old files."""

from pathlib import Path

import pytest

from engine.config.loader import EngineSettings, binding_digests, read_settings
from engine.core.codec import Malformed, encode
from engine.core.types import (
    FaultKind,
    Hypothesis,
    RemediationPlan,
    RiskLevel,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.integrations.command.binding import CommandBinding
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd.binding import Systemd
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.platforms.custom_parameters import (
    CustomParameter,
    parameter_state,
    parse_parameter_output,
    record_value,
)
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.instances import KnownInstance, instance_id_of
from engine.remediation.resources.validation import read_resources
from engine.reports.incidents.views.commands import describe_plan_commands

ORDERS = ServiceName("orders")
READ, SET_COMMAND = ("/bin/cat", "/run/admitted"), ("/bin/cp", "/etc/{value}", "/run/admitted")
PARAMETER = CustomParameter(RuntimeParameterKind.ADMITTED, READ, SET_COMMAND, (1000, 500, 150))
WRITTEN = """
knob = "admitted"
values = [1000, 500, 150]
read = ["/bin/cat", "/run/admitted"]
turn = ["/bin/cp", "/etc/{value}", "/run/admitted"]
"""
UNIT = 'type = "systemd", unit = "orders.service"'
BESIDE = f'[[service]]\nname = "orders"\nresource = {{ {UNIT} }}\n[[service.dial]]{WRITTEN}'
APART = (
    '[[service]]\nname = "orders"\n[resources.orders]\n'
    f'type = "systemd"\nunit = "orders.service"\n[[resources.orders.dial]]{WRITTEN}'
)


@pytest.mark.parametrize("text", [BESIDE, APART])
def test_a_parameter_can_be_defined_with_any_orchestrator(tmp_path: Path, text: str) -> None:
    (tmp_path / "prod.toml").write_text(text)
    settings, _, _ = read_settings(tmp_path / "prod.toml")
    assert settings.resources == {"orders": Systemd("orders.service", parameters=(PARAMETER,))}


def test_a_route_refers_to_its_caller_by_the_fleets_name_for_it(tmp_path: Path) -> None:
    route = BESIDE.replace('"admitted"', '"route"\ncaller = "WebShop"')
    shop = '[[service]]\nname = "WebShop"\ncalls = ["orders"]\n'
    (tmp_path / "prod.toml").write_text(shop + route)
    settings, _, _ = read_settings(tmp_path / "prod.toml")
    binding = settings.resources["orders"]
    assert isinstance(binding, Systemd)
    assert binding.custom_parameter(RuntimeParameterKind.ROUTE, "web-shop") is not None

    (tmp_path / "prod.toml").write_text(route)
    with pytest.raises(Malformed, match="route of WebShop: its caller is not a service that calls"):
        read_settings(tmp_path / "prod.toml")


def test_a_parameters_commands_are_checked_like_all_others(tmp_path: Path) -> None:
    ctl = tmp_path / "ctl"
    ctl.write_text("#!/bin/sh\n")
    ctl.chmod(0o777)
    (tmp_path / "prod.toml").write_text(BESIDE.replace("/bin/cp", str(ctl)))
    with pytest.raises(
        Malformed, match=f"parameter admitted: turn: other users can write to {ctl}"
    ):
        read_settings(tmp_path / "prod.toml")


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"knob": "runs"}, "knob 'runs' is unknown; use one of settings, replicas, route"),
        ({"knob": "threads"}, "knob 'threads' is unknown"),
        ({"knob": "instance"}, "replica is required"),
        ({"replica": "web-2"}, "not allowed for other parameters"),
        ({"knob": "instance", "replica": "web-2"}, "takes no values"),
        ({"turn": "/bin/cp {value} /run"}, 'write ["/bin/cp","{value}","/run"]'),
        ({"turn": ["/bin/cp", "150"]}, 'turn has no placeholder "{value}"'),
        (
            {"read": ["cat", "/run/admitted"]},
            "read begins with 'cat'; use the program's absolute path",
        ),
        ({"values": [1000]}, "values must list 2 to 8"),
        ({"values": ["1000", "--all"]}, "value '--all' is not safe to pass to a command"),
        ({"knob": "settings"}, "a settings parameter takes no values"),
        ({"caller": "front"}, "caller is required for knob"),
        ({"value": ["1"]}, "did you mean 'values'?"),
    ],
)
def test_each_mistake_is_one_line_with_its_location_and_fix(
    change: dict[str, object], why: str
) -> None:
    good = {"knob": "admitted", "read": [*READ], "turn": [*SET_COMMAND], "values": [1000, 150]}
    table = {"type": "docker", "container": "orders", "dial": [good | change]}
    with pytest.raises(Malformed, match=r"resources\.orders: dial 1: ") as caught:
        read_resources({"orders": table})
    assert why in str(caught.value)


def test_a_parameter_may_be_defined_only_once() -> None:
    good = {"knob": "admitted", "read": [*READ], "turn": [*SET_COMMAND], "values": [1000, 150]}
    table = {"type": "docker", "container": "orders", "dial": [good, good]}
    with pytest.raises(Malformed, match="the parameter admitted is defined twice; remove one"):
        read_resources({"orders": table})


def test_a_repair_moves_one_step_and_never_from_a_manually_set_value() -> None:
    def parameter_at(value: str) -> RuntimeParameter:
        return parameter_state(PARAMETER, record_value((), value, 5_000), is_full=False)

    assert parameter_at("1000").may_be == ("500",)
    assert parameter_at("500").may_be == ("150",)
    assert parameter_at("150").may_be == parameter_at("700").may_be == ()


def test_command_output_parses_to_a_value_or_nothing() -> None:
    assert parse_parameter_output("64\n") == ("64", False)
    assert parse_parameter_output("64 full\n") == ("64", True)
    for printed in ("", "64 MB", "--all", "all is well here"):
        with pytest.raises(ValueError, match=r"."):
            parse_parameter_output(printed)


def test_a_plan_shows_the_exact_command_and_allows_no_injection() -> None:
    def shown(value: str) -> str:
        action = SetParameter(ORDERS, RuntimeParameterKind.ADMITTED, "1000", value, lapses_s=10)
        hypothesis = Hypothesis(ORDERS, FaultKind.OVERLOADED, 900, ())
        plan = RemediationPlan((action,), (), hypothesis, (ORDERS,), RiskLevel.MEDIUM, 1)
        return describe_plan_commands(
            plan, {"orders": Systemd("orders.service", parameters=(PARAMETER,))}
        )

    assert shown("500").endswith("to 500, for 10 s: /bin/cp /etc/500 /run/admitted")
    assert "/bin/cp" not in shown("500 /etc/shadow")


@pytest.mark.parametrize(
    ("binding", "run", "bound"),
    [
        (Systemd("orders.service"), 21981931974775, "9acf8fbc56760d466c64f790ec12b9fb"),
        (Docker("a"), 17660737103817, "9c9d24667d3bd1953391f8b344ecbdf5"),
        (Compose("a", "b"), 134323471900157, "bc33c7462fc26b869cc7f322df9216da"),
        (Kubernetes("prod", "shop", "orders"), 110809938547152, "c639c57fd9fb077de60f1a06de0e7dbd"),
        (CommandBinding(("/a",), ("/b",)), 266195167470427, "35b17ec8dca192b905dcc27c141ea963"),
        (Supervisord("/run/s", "a"), 279380958027152, "1a2426a5fc5eac3a134980b6be03dbf6"),
    ],
)
def test_old_settings_keep_the_same_instance_id_and_binding_digest(
    binding: LocalBinding, run: int, bound: str
) -> None:
    """Existing clusters store both values, so they must not change in this release."""
    known = KnownInstance("a", 7, 5_000, "1", alive=True)
    assert instance_id_of(known, binding).pid == run
    assert binding_digests(EngineSettings(resources={"a": binding})) == {"a": bound}


@pytest.mark.parametrize(
    ("printed", "may_be"), [("in", ()), ("in failing", ("out",)), ("out", ("in",)), ("gone", ())]
)
def test_only_a_failing_replica_may_be_taken_out_of_rotation(
    printed: str, may_be: tuple[str, ...]
) -> None:
    kind = RuntimeParameterKind.INSTANCE
    own = CustomParameter(kind, ("/bin/get",), ("/bin/set", "{value}"), replica="web-2")
    value, is_failing = parse_parameter_output(printed)

    state = parameter_state(own, record_value((), value, 1), is_full=is_failing)

    assert (state.about, state.may_be, state.is_full) == ("web-2", may_be, False)


def test_a_parameter_without_a_replica_keeps_its_released_encoding() -> None:
    own = CustomParameter(RuntimeParameterKind.SETTINGS, ("/bin/get",), ("/bin/set", "{value}"))

    assert b"replica" not in encode(own)
