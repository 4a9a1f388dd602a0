"""Inspects one region of an AWS account, without settings."""

from collections.abc import Callable, Collection

from msgspec.structs import replace

from engine.agents.diagnosis.inspection import decide_inspection
from engine.config.services import internal_name
from engine.consensus.cluster.join_tokens import name_key
from engine.core.limitation import Limitation
from engine.core.redaction.randomness import without_generated_ids
from engine.integrations.aws.diagnosis.traffic import is_measured
from engine.integrations.aws.find import discover
from engine.integrations.aws.model import COMPUTE, DATABASES, Key, Kind
from engine.integrations.aws.report import CHECK_IDS, SurveyReport, service_kind
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.aws.survey import Survey
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.model import CheckReport, CollectorStatus
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.wording import listed
from engine.server.inspection import Inspection

NOTHING_FOUND = Limitation(
    "No supported resource is in the scope.",
    "Check the profile, the region, the tags and the stacks.",
)


def service_names(survey: Survey, taken: Collection[str] = ()) -> dict[Key, str]:
    """Give each resource a distinct name. What runs code keeps its plain name."""
    used, names, kind_order = set(map(name_key, taken)), dict[Key, str](), list(Kind)
    keys = {*survey.account.resources, *(key for key, it in survey.unread.items() if it)}
    for key in sorted(keys, key=lambda it: (kind_order.index(it.kind), it.name)):
        label = without_generated_ids(survey.inventory.listed[key].label)
        numbered = (f"{label[:40]}-{key.kind}-{it}" for it in range(2, len(used) + 3))
        own = key.name.replace("/", "-") if key.kind is Kind.ECS else f"{label[:40]}-{key.kind}"
        names[key] = next(
            it for it in map(internal_name, (label, own, *numbered)) if name_key(it) not in used
        )
        used.add(name_key(names[key]))
    return names


def inspect_account(
    scope: AwsConfig,
    config: ChecksConfig,
    target: str = "",
    progress: Callable[[str], object] = str,
) -> Inspection:
    """Read the resources in ``scope``, and decide the cause of each failure.

    Raises:
        Malformed: AWS cannot be read at all, or ``target`` is unknown.
    """
    return inspection_of(discover(scope, progress).survey, config, target)


def inspection_of(survey: Survey, config: ChecksConfig, target: str = "") -> Inspection:
    """Return what ``inspect`` prints about a survey."""
    names = service_names(survey)
    described = SurveyReport(survey, names)
    result, walks = described.result(is_live=False), described.walks(target)
    status = CollectorStatus(name=survey.region.label, checks=CHECK_IDS[1:], ran_ms=survey.at_ms)
    resources = survey.account.resources
    unmeasured = (
        key
        for key, it in resources.items()
        if key.kind in COMPUTE and not is_measured(survey.account.series, it)
    )
    unchecked = (
        replace(status, name=f"{what} of {subjects}", empty_reason=why)
        for what, keys, why in (
            ("requests", unmeasured, "no metric of them was read"),
            (
                "sessions",
                (it for it in resources if it.kind in DATABASES),
                "they need a monitoring account",
            ),
        )
        if (subjects := listed(names[it] for it in keys))
    )
    report = CheckReport(
        at_ms=survey.at_ms,
        findings=tuple(
            sorted(
                (it for it in result.findings if not config.ignores(it)),
                key=lambda it: -it.severity,
            )
        ),
        collectors=(
            *([status] if names else [] if result.unavailable else [status.because(NOTHING_FOUND)]),
            *(replace(it, part_of=status.name) for it in result.unavailable),
            *unchecked,
        ),
        system_map=result.system_map,
        sites=result.sites,
    )
    services = tuple(
        ServiceTarget(name=name, kind=service_kind(key)) for key, name in names.items()
    )
    stopped = tuple(names[key] for key, it in resources.items() if not it.desired)
    causes = decide_inspection(report, described.walks(), services)
    return Inspection(
        services, report, tuple(walks), stopped=stopped, causes=causes, is_of_machine=False
    )
