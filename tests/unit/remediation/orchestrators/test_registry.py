"""Each orchestrator's directory has all the modules and functions that the registry needs."""

import inspect
from annotationlib import Format
from importlib import import_module
from typing import get_args

import pytest

from engine.core.integrations import Role, integrations, integrations_with
from engine.integrations.command.binding import CommandBinding
from engine.observe.platforms import registry
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.registry import ORCHESTRATORS, PARTS
from engine.remediation.resources.bindings import LocalBinding

BINDINGS = [it for it in get_args(LocalBinding) if it is not CommandBinding]


def _directory(kind: type[OrchestratorBinding]) -> str:
    return kind.__module__.split(".")[-2]


def test_each_orchestrator_has_a_binding_and_a_registry_entry() -> None:
    assert {_directory(it) for it in BINDINGS} == set(ORCHESTRATORS)


def test_no_orchestrator_directory_lacks_a_module() -> None:
    platforms = {name for name, it in integrations().items() if it.role is Role.PLATFORM}

    assert platforms - {"command"} == set(integrations_with(*PARTS))


def _parts(kind: type[OrchestratorBinding]) -> dict[str, list[str]]:
    """Return the modules and functions that the engine needs from the directory of ``kind``."""
    is_alone = kind.read_with is OrchestratorBinding.read_with
    grows = kind.max_instances is not OrchestratorBinding.max_instances
    # One process follows the journals of all systemd units.
    has_log = kind.keeps_log and _directory(kind) != "systemd"
    return {
        "find": ["questions", *(["remote_host"] if kind.may_be_far else [])],
        "read": ["read_state" if is_alone else "source"],
        "change": [
            "change",
            *(["replicas", "scale"] if grows else []),
            *(["activate"] if kind.definition_noun else []),
        ],
        "permissions": ["permissions"],
        "logs": ["follow"] if has_log else [],
    }


@pytest.mark.parametrize("kind", BINDINGS, ids=lambda it: it.__name__)
def test_each_orchestrators_functions_match_the_registrys_signatures(
    kind: type[OrchestratorBinding],
) -> None:
    protocols = {
        "find": registry.DiscoveryModule,
        "read": registry.StateModule,
        "change": registry.ChangeModule,
        "permissions": registry.PermissionsModule,
        "logs": registry.LogsModule,
    }
    for part, functions in _parts(kind).items():
        for function in functions:
            module = import_module(f"engine.integrations.{_directory(kind)}.{part}")
            has = inspect.signature(getattr(module, function), annotation_format=Format.STRING)
            wanted = inspect.signature(
                getattr(protocols[part], function), annotation_format=Format.STRING
            )
            # Further parameters must be optional, because the registry does not pass them.
            required = [it for it in list(wanted.parameters.values())[1:] if it.default is not ...]
            named = {it.name: it for it in required if it.kind is it.KEYWORD_ONLY}
            bound = has.bind(*required[: len(required) - len(named)], **named)
            assert len(bound.arguments) == len(required), (part, function)
            is_awaited = inspect.iscoroutinefunction(getattr(protocols[part], function))
            assert inspect.iscoroutinefunction(getattr(module, function)) == is_awaited
