"""One poll of a region: list, read, link and walk. ``inspect`` and live monitoring share it. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace as with_fields
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.aws.stacks import members_in, members_of
from engine.core.types import ChangeKind
from engine.integrations.aws import checks
from engine.integrations.aws.account import Account
from engine.integrations.aws.deletions import Deletions
from engine.integrations.aws.diagnosis.balancer_errors import with_unanswered
from engine.integrations.aws.diagnosis.ties import RECENT_CALL_MS
from engine.integrations.aws.diagnosis.traffic import DELAY_MS, STALE_MS, traffic_of
from engine.integrations.aws.diagnosis.trail import Origin, Outcome
from engine.integrations.aws.diagnosis.walker import AccountWalker
from engine.integrations.aws.model import IGNORE_TAG, Key, Kind, Resource, Setting
from engine.integrations.aws.operations import LIST_S, RARE_S, Region
from engine.integrations.aws.reader import CallFailure, Reader
from engine.integrations.aws.resources.access import group_settings, role_settings
from engine.integrations.aws.resources.cloudtrail import TrailEvent, find_events
from engine.integrations.aws.resources.cloudwatch import alarms_of, read_alarms, read_series
from engine.integrations.aws.resources.ecs_failures import STABLE_MS
from engine.integrations.aws.resources.inventory import Inventory, read_resource
from engine.integrations.aws.resources.names import read_aliases
from engine.integrations.aws.resources.owners import Owners
from engine.observe.topology.health import Availability

AUTHOR_WAIT_MS = 1_200_000
"""How long CloudTrail is asked for the author of a change."""
MAX_PASSES = 3
_OPTIONAL = ("cloudformation:", "cloudtrail:", "iam:", "route53:", "resourcegroupstaggingapi:")
"""The services whose responses show no failure."""


class Survey(NamedTuple):
    """All that one poll has found."""

    region: Region
    at_ms: int
    inventory: Inventory
    account: Account
    unread: Mapping[Key, CallFailure | None]
    """The wanted resources that cannot be read, with None for those that do not exist."""
    outcomes: list[Outcome]
    events: Mapping[Key, TrailEvent]
    """For the origin of a failure, the newest call that can have caused it."""
    authors: Mapping[tuple[Key, str], str]
    """By resource and setting, who has made the newest change."""
    failures: list[CallFailure]
    doubtful: Mapping[Key, CallFailure]
    """The resources whose failure may only be hidden, because a call has begun to fail."""


class _SeenSetting(NamedTuple):
    text: str
    since_ms: int
    earlier_ms: int = 0
    """Since when the previous value had been seen, or 0 if the setting has not changed."""
    author: str = ""


class Surveyor:
    """Polls one region, and remembers what late metrics and late CloudTrail events refer to."""

    def __init__(self, *, compares_roles: bool = False) -> None:
        self._compares_roles = compares_roles
        self._deletions = Deletions()
        self._suspects: frozenset[Key] = frozenset()
        self._earlier: dict[Key, Origin] = {}
        self._failing: dict[Key, set[str]] = {}
        """For each failing resource, the operations without which its failure was visible."""
        self._seen: dict[tuple[Key, str], _SeenSetting] = {}

    def survey(self, api: Reader, inventory: Inventory, wanted: Collection[Key]) -> Survey:
        """Read and walk ``wanted``. What turns out to be near a failure is read again in detail."""
        suspects, passes = self._suspects | api.suspects, 0
        while True:
            own = with_fields(api, suspects=suspects, failures=list(api.failures))
            account, unread = self._read(own, inventory, wanted)
            earlier = {
                key: it for key, it in self._earlier.items() if _is_pending(it, account, api.now_ms)
            }
            walker = AccountWalker(own, account, earlier)
            outcomes, passes = walker.outcomes(), passes + 1
            if walker.visited <= suspects or passes == MAX_PASSES:
                break
            suspects |= walker.visited
        down = [it for it in outcomes if it.state is Availability.DOWN]
        origins = {it.key: it for each in down if (it := each.trail.origin)}
        self._suspects = frozenset(walker.visited | origins.keys())
        self._earlier = earlier | {
            key: it._replace(problem=replace(it.problem, seen_ms=it.problem.seen_ms or api.now_ms))
            for key, it in origins.items()
        }
        events, authors = (
            dict(self._events(own, account, origins.values())),
            self._authors(own, account),
        )
        return Survey(
            api.region,
            api.now_ms,
            inventory,
            account,
            unread,
            outcomes,
            events,
            authors,
            own.failures,
            self._doubtful(own, down, wanted),
        )

    def _doubtful(
        self, api: Reader, down: Iterable[Outcome], wanted: Collection[Key]
    ) -> dict[Key, CallFailure]:
        failures = {
            it.operation: it for it in api.failures if not it.operation.startswith(_OPTIONAL)
        }
        failing = {key: set(failures) for it in down for key in it.trail.keys}
        found = {
            key: failures[min(new)]
            for key, usual in self._failing.items()
            if key in wanted and key not in failing and (new := failures.keys() - usual)
        }
        self._failing = failing | {key: self._failing[key] for key in found}
        return found

    def _read(
        self, api: Reader, inventory: Inventory, wanted: Collection[Key]
    ) -> tuple[Account, dict[Key, CallFailure | None]]:
        peers = {kind: sorted(it for it in wanted if it.kind is kind) for kind in Kind}
        # The suspects get the call budget first.
        order = sorted(wanted, key=lambda it: (it not in api.suspects, it))
        results = dict(sorted((it, read_resource(api, it, peers[it.kind])) for it in order))
        found = _without_standbys([it for it in results.values() if isinstance(it, Resource)])
        guarded = [it.key for it in found if it.security_groups]
        listed = (
            api.about(*guarded).known_items(
                "ec2:DescribeSecurityGroups", "SecurityGroups", MaxResults=1_000
            )
            if guarded
            else []
        )
        groups = {it["GroupId"]: it for it in listed}
        aliases = read_aliases(api) if any(it.hosts for it in found) else {}
        resources, owners = dict[Key, Resource](), inventory.owners
        for it in found:
            roles = role_settings(api.about(it.key), it) if self._compares_roles else ()
            tags = inventory.listed[it.key].tags if it.key in inventory.listed else None
            names = sorted({name for host in it.hosts for name in aliases.get(host, ())})
            resources[it.key] = self._dated(
                replace(
                    it,
                    settings=(
                        *(_owned(own, owners) for own in it.settings),
                        *group_settings(it, groups),
                        *roles,
                    ),
                    hosts=(*names, *it.hosts),
                    stack="".join(owners.of(members_of(*it.key))[:1]),
                    is_ignored=(tags or {}).get(IGNORE_TAG) == "true",
                    is_complete=it.is_complete and tags is not None,
                ),
                api.now_ms,
            )
        self._seen = {key: it for key, it in self._seen.items() if key[0] in results}
        series = read_series(api, [metric for it in found for metric in it.metrics])
        series = with_unanswered(api, series, found)
        firing = read_alarms(api.about(*api.suspects)) if found else []
        alarms = {it.key: list(alarms_of(it, firing)) for it in found}
        unread = {key: it for key, it in results.items() if not isinstance(it, Resource)}
        missing = {key for key, it in unread.items() if it is None}
        account = Account(resources, series, alarms, groups)
        return self._deletions.marked(account, missing, api.now_ms), unread

    def _dated(self, resource: Resource, now_ms: int) -> Resource:
        """Note the changed settings. AWS does not record when an alias or a group got its release."""
        began_ms, changed = resource.rollout.began_ms, dict[str, int]()
        for it in resource.settings:
            text = f"{it.value}\n{it.content}\n{it.is_loaded}"
            seen = self._seen.setdefault((resource.key, it.name), _SeenSetting(text, now_ms))
            if seen.text != text:
                seen = self._seen[resource.key, it.name] = _SeenSetting(text, now_ms, seen.since_ms)
            if seen.earlier_ms and now_ms - seen.since_ms < RECENT_CALL_MS:
                changed[it.name] = seen.since_ms
            is_release = it.kind is ChangeKind.RELEASE or bool(resource.entries)
            if seen.earlier_ms and is_release and not it.changed_ms:
                began_ms = max(began_ms, seen.since_ms)
        # A version cannot have been released before it was made.
        slack_ms = min(resource.rollout.slack_ms, began_ms - resource.rollout.began_ms)
        rollout = replace(resource.rollout, began_ms=began_ms, slack_ms=slack_ms)
        return replace(resource, rollout=rollout, changed=changed)

    def _events(
        self, api: Reader, account: Account, origins: Iterable[Origin]
    ) -> Iterator[tuple[Key, TrailEvent]]:
        for key, problem, *_ in origins:
            # While CloudTrail is late, its newest event is that of the previous change.
            seen = filter(None, (self._seen.get((key, it)) for it in problem.settings))
            times = [it.since_ms - DELAY_MS for it in seen if it.earlier_ms]
            if problem.object.kind == "release":
                times.append(account.resources[key].rollout.began_ms - 1_000 * LIST_S)
            events = find_events(api.about(key), problem.trail) if problem.trail else ()
            if newest := max(
                (it for it in events if it.at_ms >= max(times, default=0)), default=None
            ):
                yield key, newest

    def _authors(self, api: Reader, account: Account) -> dict[tuple[Key, str], str]:
        for (key, name), seen in self._seen.items():
            is_due = (
                seen.earlier_ms and not seen.author and api.now_ms - seen.since_ms < AUTHOR_WAIT_MS
            )
            if (
                is_due
                and key in account.resources
                and (setting := account.resources[key].setting(name))
            ):
                self._seen[key, name] = seen._replace(author=_author(api, setting, seen))
        return {key: it.author for key, it in self._seen.items() if it.author}


def _owned(setting: Setting, owners: Owners) -> Setting:
    stacks = owners.of(member for call in setting.calls for member in members_in(call.parameters))
    return replace(setting, stack=stacks[0]) if stacks else setting


def _author(api: Reader, setting: Setting, seen: _SeenSetting) -> str:
    """Return who has changed a setting, unless several can have."""
    from_ms = max(seen.earlier_ms, seen.since_ms - 1_000 * RARE_S)
    events = find_events(api, setting.trail) if setting.trail else ()
    authors = {it.author for it in events if from_ms <= it.at_ms <= seen.since_ms + 10_000}
    return authors.pop() if len(authors) == 1 else ""


def _without_standbys(resources: list[Resource]) -> list[Resource]:
    """Take a shared target group from each resource that runs nothing while another one serves it."""

    def rank(resource: Resource) -> tuple[bool, bool]:
        return resource.running > 0, resource.desired > 0

    best = {arn: rank(it) for it in sorted(resources, key=rank) for arn in it.target_groups}
    return [
        replace(it, target_groups=tuple(arn for arn in it.target_groups if best[arn] == rank(it)))
        for it in resources
    ]


def _is_pending(origin: Origin, account: Account, now_ms: int) -> bool:
    """Check whether the metrics have yet to show a good minute from after a problem was last seen."""
    seen_ms = origin.problem.seen_ms
    if origin.key not in account.resources or now_ms - seen_ms > STALE_MS:
        return False
    near = (account.resources[it] for it in account.with_callers(origin.key))
    newest = [it for each in near for it in traffic_of(account.series, each, now_ms)[-1:]]
    if not newest:
        # The tasks of a crash loop also run for a moment.
        is_unproven = origin.problem.check is checks.TASKS_EXIT and now_ms - seen_ms < STABLE_MS
        return is_unproven or bool(account.alarms.get(origin.key))
    return now_ms - seen_ms < DELAY_MS and any(
        it.from_ms < seen_ms or it.is_failing for it in newest
    )
