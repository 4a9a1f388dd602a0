"""What pods use or call that may be why they end or are not ready, though nobody says so (pure)."""

from collections import defaultdict
from collections.abc import Iterator, Sequence, Set
from functools import cached_property

from engine._compat.kept.former_judge.around import Around
from engine._compat.kept.former_judge.messages import is_of_login
from engine._compat.kept.former_judge.objects import Service, Things
from engine._compat.kept.former_judge.once import once_a_look
from engine._compat.kept.former_judge.others import Other
from engine._compat.kept.former_judge.pods import NO_MATTER_WHO
from engine._compat.kept.former_judge.policies import guards, keeping_from
from engine._compat.kept.former_judge.rights import lacking_rights
from engine._compat.kept.former_judge.routes import Index
from engine._compat.kept.former_judge.services import Selections
from engine._compat.kept.former_judge.sources import certificates_among, stale
from engine._compat.kept.former_judge.told import NO_CHOICE, Told, pattern_of
from engine._compat.kept.former_judge.uses import named_by, used_by
from engine.consensus.cluster.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Metadata, unix_ms

JUST_BEFORE_MS = 600_000
"""A change hurts within this time, or seldom is the cause."""
SLACK_MS = 60_000
"""Trouble is told of with such a delay, and what is made together is not made in one moment."""
YEAR_MS = 365 * 86_400_000
"""Certificates seldom hold for longer."""
_SETTINGS = ("ConfigMap", "Secret")
_CLAIM = "PersistentVolumeClaim"
Found = tuple[OrchestratorFindingKind, str]


class Used:
    """One look at a namespace, once each workload is judged by itself."""

    def __init__(
        self,
        things: Things,
        selections: Selections,
        index: Index,
        around: Around,
        told: Sequence[Told],
    ) -> None:
        """Begin with what there is."""
        self._things = things
        self._selections = selections
        self._index = index
        self._around = around
        self._told = told
        self._places: defaultdict[int, list[int]] = defaultdict(list)
        """By the id of a pod, whose it is: places in ``told``."""
        for place, it in enumerate(told):
            for pod in it.pods:
                self._places[id(pod)].append(place)
        self._known: dict[str, set[str]] = {}
        self._claims = {f"{_CLAIM} {it.metadata.name}": it.metadata for it in things.claims}
        self._made = {it.title: it.metadata.creation_timestamp for it in things.others}

    def at_fault(self, told: Told, called: Sequence[Service]) -> Iterator[Found]:
        """The surest first."""
        began_ms = self.began_ms(told)
        for thing in self._changed(told, called, began_ms):
            yield OrchestratorFindingKind.CHANGED, thing
        if not told.only_suffers:
            return
        for thing in self._cutting_off(told, called):
            yield OrchestratorFindingKind.CUTS_OFF, thing
        others = self._things.listed
        for thing in lacking_rights(others, told):
            yield OrchestratorFindingKind.NO_RIGHT, thing
        for thing in (
            *stale(sorted(self._uses(told)), others, self._around.complains),
            *self._expired(told, began_ms),
            *self._left_over(told, called, began_ms),
        ):
            yield OrchestratorFindingKind.OUTDATED, thing
        for thing in self._forgetful(told, called, began_ms):
            yield OrchestratorFindingKind.FORGETS, thing

    def absent_for(self, told: Told, first: OrchestratorFinding) -> Iterator[str]:
        """What it names and there is not, of which Kubernetes says nothing: a login, or its own Service."""
        names = _logins(told, first)
        if told.only_suffers and told.workload.spec.service_name:
            names.append(f"Service {told.workload.spec.service_name}")
        if not first.serves and (first.kind is OrchestratorFindingKind.ENDS or told.waits):
            names += sorted({thing for it in told.made for thing in named_by(it)}, reverse=True)
        yield from filter(self._around.supplies.is_absent, names)

    def stale_for(self, told: Told, first: OrchestratorFinding) -> Iterator[str]:
        """What should have renewed the login of a registry, and cannot; else that, where it was good for other pods."""
        logins = _logins(told, first)
        yield from stale(logins, self._things.listed, self._around.complains)
        names = (pod.metadata.name for pod in told.pods)
        said = (it.text for name in names for it in self._around.about("Pod", name))
        if first.serves and not first.is_new_release and any(map(is_of_login, said)):
            yield from sorted(set(logins))

    @once_a_look
    def began_ms(self, told: Told) -> int:
        """When its trouble began: a container that ends again and again changes its state each time."""
        said = [
            it.first_ms for pod in told.pods for it in self._around.about("Pod", pod.metadata.name)
        ]
        ready = (pod.condition("Ready") for pod in told.pods)
        if any(said) and not any(it and it.last_transition_time for it in ready):
            return min(filter(None, said))  # Else it is only told when its pods were made.
        return min((told.complaints[0].since_ms, *filter(None, said)))

    def _changed(self, told: Told, called: Sequence[Service], began_ms: int) -> list[str]:
        """What was changed just before they began to fail, the newest first."""
        used = self._uses(told)
        named = self._index.settings_of(told.workload.metadata.name, told.made)
        # Those of its own name it may read by itself, unless they are somebody else's.
        others = [
            it
            for it in named
            if it.title in used or it.kind not in _SETTINGS or it.title not in self._used_by_any
        ]
        # A budget only keeps pods where they are.
        others += (it for it in self._index.policies_of(told.pods) if it.kind == "NetworkPolicy")
        others += self._about_all
        there: list[tuple[str, Metadata]] = [(it.title, it.metadata) for it in others]
        there += [it for it in self._claims.items() if it[0] in used]
        # Where it is not known whom they call, one that finds no pod any more is the likeliest.
        lost = (it for it in self._selections.empty if it.metadata.changed_ms)
        there += [(f"Service {it.metadata.name}", it.metadata) for it in called or lost]
        found = []
        for title, metadata in there:
            made_ms = unix_ms(metadata.creation_timestamp)
            changed_ms = max(made_ms, metadata.changed_ms)
            is_change = max(changed_ms - made_ms, made_ms - told.released_ms) > SLACK_MS
            is_before = -SLACK_MS <= began_ms - changed_ms <= JUST_BEFORE_MS
            if is_change and is_before:
                found.append((-changed_ms, title))
        return [title for _, title in sorted(found)]

    @cached_property
    def _used_by_any(self) -> Set[str]:
        return {thing for it in self._told for thing in self._uses(it)}

    @cached_property
    def _with_claims(self) -> list[Told]:
        return [it for it in self._told if not self._claims.keys().isdisjoint(self._uses(it))]

    @cached_property
    def _about_all(self) -> list[Other]:
        return list(filter(_is_about_all, self._things.others))

    def _cutting_off(self, told: Told, called: Sequence[Service]) -> Iterator[str]:
        """Network policies that keep its pods from what they call."""
        for pod in told.pods[:1]:
            own = self._index.policies_of([pod])
            yield from keeping_from((), own, pod)
            for service in called:
                behind = self._index.policies_of(self._selections.found_by(service))
                yield from keeping_from(list(filter(guards, behind)), (), pod)

    def _expired(self, told: Told, began_ms: int) -> Iterator[str]:
        """Certificates that nobody has renewed for too long."""
        there = self._things.listed
        for it in there.among(certificates_among(self._uses(told), there)):
            changed_ms = max(unix_ms(it.metadata.creation_timestamp), it.metadata.changed_ms)
            if changed_ms and began_ms - changed_ms >= YEAR_MS:
                yield it.title

    def _left_over(self, told: Told, called: Sequence[Service], began_ms: int) -> Iterator[str]:
        """Claims with the data of an earlier installation, whose passwords and versions are others."""
        made_ms = unix_ms(told.workload.metadata.creation_timestamp)
        if began_ms - made_ms > JUST_BEFORE_MS:
            return
        # What sets something up says seldom whom it calls; but that was made together with it.
        is_guess = told.workload.kind == "Job" and not called
        # Who is ended by its probe has begun to read its data.
        own = () if told.complaints[0].kind is OrchestratorFindingKind.FAILS_PROBE else (told,)
        for it in (*own, *(self._with_claims if is_guess else self._behind(called))):
            own_ms = self._installed_ms(it)
            is_anew = abs(own_ms - made_ms) <= SLACK_MS and not self._has_kept_settings(it)
            used = self._uses(it) if is_anew else set()
            for title in sorted(used & self._claims.keys()):
                if own_ms - unix_ms(self._claims[title].creation_timestamp) > SLACK_MS:
                    yield title

    @once_a_look
    def _installed_ms(self, told: Told) -> int:
        """When a workload was made, or before it what an operator makes it from again and again."""
        metadata = told.workload.metadata
        from_what = [f"{it.kind} {it.name}" for it in metadata.owner_references]
        times = (metadata.creation_timestamp, *(self._made.get(it, "") for it in from_what))
        return min(filter(None, map(unix_ms, times)), default=0)

    def _behind(self, called: Sequence[Service]) -> list[Told]:
        """Whose pods Services lead to."""
        pods = (id(pod) for it in called for pod in self._selections.found_by(it))
        places = {place for it in pods for place in self._places[it]}
        return [self._told[it] for it in sorted(places)]

    @cached_property
    def _databases(self) -> list[Told]:
        """Those that keep their data in their pods."""
        return [it for it in self._told if it.forgets]

    def _forgetful(self, told: Told, called: Sequence[Service], began_ms: int) -> Iterator[str]:
        """The database that keeps its data in its pods, which were replaced just before."""
        for it in self._behind(called) if called else self._databases:
            made = [unix_ms(pod.metadata.creation_timestamp) for pod in it.pods]
            standing_ms = unix_ms(it.workload.metadata.creation_timestamp)
            new_ms = min(made, default=standing_ms)
            is_new = new_ms - standing_ms > SLACK_MS
            is_before = -SLACK_MS <= began_ms - new_ms <= JUST_BEFORE_MS
            if it is not told and is_new and is_before and it.forgets:
                yield it.title

    @once_a_look
    def _has_kept_settings(self, told: Told) -> bool:
        """Whether all its settings were there before it: then its passwords are still those of its data."""
        # Not those of its pods, to which the cluster adds what it made with the namespace.
        named = {it for it in used_by(pattern_of(told.workload)) if it.startswith(_SETTINGS)}
        there = named & self._made.keys()
        # Passwords are seldom in a ConfigMap, which any new installation may write again.
        there = {it for it in there if it.startswith("Secret ")} or there
        times = [unix_ms(self._made[it]) for it in there]
        own_ms = unix_ms(told.workload.metadata.creation_timestamp)
        return bool(times) and own_ms - max(times) > SLACK_MS

    def _uses(self, told: Told) -> set[str]:
        """Worked out once for each."""
        if told.title not in self._known:
            self._known[told.title] = {thing for pod in told.made for thing in used_by(pod)}
        return self._known[told.title]


def _logins(told: Told, first: OrchestratorFinding) -> list[str]:
    """Secrets by which its images are asked for, where that may be why there are none."""
    if first.kind is not OrchestratorFindingKind.NO_IMAGE or first.detail == NO_MATTER_WHO:
        return []
    return [f"Secret {one.get('name')}" for it in told.made for one in it.spec.image_pull_secrets]


def _is_about_all(it: Other) -> bool:
    """Whether it has a say in all of its namespace, as a rule for how programs call each other may."""
    return it.metadata.name == NO_CHOICE and bool(it.spec) and "selector" not in it.spec
