"""The resource bindings of services, and descriptions of what each action will run. No I/O."""

import shlex
from collections.abc import Mapping
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING, assert_never

from engine.core.aws import bindings as aws
from engine.core.types import Action, Repair, RestartService, RuntimeParameterKind, SetParameter
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.registry import binding_types_by_tag
from engine.observe.platforms.status_parsing import is_release

if TYPE_CHECKING:
    LocalBinding = OrchestratorBinding
    """Any binding in ``[resources]`` that is not on AWS."""
else:
    # msgspec needs a union to select the class by its tag.
    LocalBinding = reduce(or_, binding_types_by_tag().values())
Binding = aws.Binding | LocalBinding


def on_aws(resources: Mapping[str, Binding]) -> dict[str, aws.Binding]:
    """Return the bindings in ``resources`` that are on AWS."""
    return {name: it for name, it in resources.items() if not isinstance(it, LocalBinding)}


def on_this_machine(resources: Mapping[str, Binding]) -> dict[str, LocalBinding]:
    """Return the bindings in ``resources`` that the actuator manages from its own machine."""
    return {name: it for name, it in resources.items() if isinstance(it, LocalBinding)}


def in_cloud(resources: Mapping[str, Binding]) -> dict[str, LocalBinding]:
    """Return the bindings in ``resources`` whose platform polls a cloud for them."""
    return {name: it for name, it in on_this_machine(resources).items() if it.is_in_cloud}


def has_no_manager(binding: Binding | None) -> bool:
    """Check whether a service is a process that no manager owns."""
    return isinstance(binding, OrchestratorBinding) and binding.is_monitored_only


def is_process_without_port(binding: Binding | None) -> bool:
    """Check for a process without a manager that listens on neither a port nor a socket."""
    listens = getattr(binding, "port", 0) or getattr(binding, "socket", "")
    return has_no_manager(binding) and not listens


def is_in_cluster(binding: Binding | None) -> bool:
    """Check whether a service is a workload of a cluster."""
    return isinstance(binding, OrchestratorBinding) and binding.is_in_cluster


def knows_releases(binding: LocalBinding) -> bool:
    """Check whether a service can be rolled back to an earlier release."""
    return binding.knows_releases


def describe_action(binding: Binding, action: Action) -> str:
    """Return the exact command or operation that ``action`` runs for ``binding``."""
    if isinstance(binding, LocalBinding):
        return binding.line_for(action)
    if isinstance(action, RestartService):
        return _restart_on_aws(binding)
    return _release_on_aws(binding, action.to_release)


def supports(binding: Binding, action: Action) -> bool:
    """Check whether ``action`` can run for ``binding``."""
    if isinstance(binding, LocalBinding):
        return not binding.why_unsupported(action)
    unable = aws.LambdaAlias if isinstance(action, RestartService) else aws.SsmDocument
    return not isinstance(binding, unable)


def scalable_binding(binding: LocalBinding) -> LocalBinding | None:
    """Return ``binding`` if its service may be scaled under overload, else None."""
    return binding if binding.max_instances else None


def describe_adjustment(binding: Binding | None, action: Repair) -> str:
    """Return the exact command that sets a runtime parameter, or an empty string if none does."""
    if not isinstance(binding, LocalBinding) or not isinstance(action, SetParameter):
        return ""
    if not is_release(action.old) or not is_release(action.new):
        return ""  # The values come from the proposer, and a user may paste this command.
    own = binding.custom_parameter(action.parameter, action.about)
    if own is not None:
        return shlex.join(own.argv_for(action.new))
    growing = scalable_binding(binding)
    return (
        growing.scale_line(action)
        if growing and action.parameter is RuntimeParameterKind.REPLICAS
        else ""
    )


def _restart_on_aws(binding: aws.Binding) -> str:
    match binding:
        case aws.EcsService(cluster, service):
            return f"ECS replaces the task of {cluster}/{service}"
        case aws.AutoScalingGroup(group):
            return f"Auto Scaling replaces the instance of {group}"
        case aws.SsmDocument(document, instance):
            return f"SSM runs {document} on {instance}"
        case aws.LambdaAlias():
            return "nothing: a Lambda function cannot be restarted"
        case _:
            assert_never(binding)


def _release_on_aws(binding: aws.Binding, release: str) -> str:
    match binding:
        case aws.EcsService(cluster, service):
            return f"ECS deploys {release} to {cluster}/{service}"
        case aws.AutoScalingGroup(group, template):
            return f"Auto Scaling switches {group} to version {release} of {template}"
        case aws.LambdaAlias(function, alias):
            return f"Lambda points {function}:{alias} at version {release}"
        case aws.SsmDocument():
            return "nothing: an SSM document does not support rollbacks"
        case _:
            assert_never(binding)
