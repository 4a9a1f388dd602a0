"""Reads the target of a fix for one agent, with that agent's own credentials."""

from functools import cache

from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.budget import INSPECTION, POLLING, Share
from engine.integrations.aws.client import RegionAccess
from engine.integrations.aws.model import Resource
from engine.integrations.aws.resources.inventory import read_resource
from engine.observe.telemetry.samples import TargetObservation

_access = cache(RegionAccess)


def _read(service: str, binding: AwsResource, agents: int) -> TargetObservation:
    share = Share((INSPECTION.fraction - POLLING.fraction) / agents, burst=0.6, wait_s=1.0)
    api = _access(binding.location, share).begin_poll([binding.key], is_for_vote=True)
    found = read_resource(api, binding.key)
    if not isinstance(found, Resource) or api.failures:
        reasons = (it.limitation(api.region).problem for it in api.failures)
        return TargetObservation(api.now_ms, service, error=next(reasons, "It does not exist."))
    return TargetObservation(
        *(api.now_ms, service),
        versions={it.name: it.value for it in found.settings if it.is_restorable},
        replicas=tuple(it.id for it in found.tasks if it.is_running),
        is_held=found.rollout.is_held,
    )


TARGET_READER = _read
