"""What keeps a program from the rights that it was meant to have: wrong names in bindings, half a right (pure)."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import Any

from engine._compat.kept.former_judge.once import once
from engine._compat.kept.former_judge.others import Other, Others
from engine._compat.kept.former_judge.services import spellings
from engine._compat.kept.former_judge.told import NO_CHOICE, Told
from engine.integrations.kubernetes.diagnosis.state import Metadata, Pod

_ANY = "*"
_ADMITTED = "openshift.io/scc"
"""The annotation of a pod that names what confines it."""
_ROLES = ("Role", "ClusterRole")
_AS_USER = (
    *("system:serviceaccount:{}:{}", "system:serviceaccounts:{}"),
    *("system:serviceaccounts", "system:authenticated"),
)
"""How else the cluster calls an account of a namespace: as a user, and as a part of groups."""


def lacking_rights(others: Others, told: Told) -> Iterator[str]:
    """What keeps a program that ends from its rights, in the cluster."""
    for account in {it.spec.service_account_name for it in told.made} - {""}:
        yield from rights_at_fault(others, told.workload.metadata, account)
        yield from confined(others, account, told.pods)


def rights_at_fault(others: Others, workload: Metadata, account: str) -> Iterator[str]:
    """The binding that leads to no role or to another account, or the role that is not enough."""
    own = _binding(others, workload.namespace, account)
    for it in own:
        kind, name = str(it.role_ref.get("kind")), it.role_ref.get("name")
        role = next(reversed(others.titled(_role_of(it))), None)
        if role is None and (others.of_kind(kind) or name in _unbound(others)):
            yield it.title
        elif role is not None and _only_lists(role.rules or ()):
            yield role.title
    if not own and account != NO_CHOICE:
        meant = spellings(account) | spellings(workload.name)
        called = (
            it for it in _bindings(others) if not meant.isdisjoint(spellings(it.metadata.name))
        )
        yield from (it.title for it in called)
        if any(not meant.isdisjoint(spellings(name)) for name in _unbound(others)):
            yield f"ServiceAccount {account}"


@once
def _bindings(others: Others) -> Sequence[Other]:
    return [it for it in others if it.role_ref]


@once
def _unbound(others: Others) -> Set[str]:
    """The names of roles that are given to nobody.

    A binding may name a ClusterRole where a Role is meant: that is accepted, and gives nothing.
    """
    bound = set(map(_role_of, _bindings(others)))
    roles = (it for kind in _ROLES for it in others.of_kind(kind))
    return {it.metadata.name for it in roles if it.title not in bound}


@once
def _by_subject(others: Others) -> Mapping[str, Sequence[int]]:
    """By the name of whom they are about, the places of bindings among all."""
    found: defaultdict[str, list[int]] = defaultdict(list)
    for place, it in enumerate(_bindings(others)):
        for name in {str(one.get("name")) for one in it.subjects or ()}:
            found[name].append(place)
    return found


def _role_of(binding: Other) -> str:
    return f"{binding.role_ref.get('kind')} {binding.role_ref.get('name')}"


def _binding(others: Others, namespace: str, account: str) -> Sequence[Other]:
    """The bindings that are about an account."""
    names = {account, *(it.format(namespace, account) for it in _AS_USER)}
    places = sorted({it for name in names for it in _by_subject(others).get(name, ())})
    there = (_bindings(others)[it] for it in places)
    return [it for it in there if _binds(it, namespace, account)]


def _binds(binding: Other, namespace: str, account: str) -> bool:
    """Whether a binding is about an account, by its name or by a group that all such are in.

    One for the whole cluster has no namespace of its own: an account without one is nobody there.
    """
    as_user = {it.format(namespace, account) for it in _AS_USER}
    own = "" if binding.kind == "ClusterRoleBinding" else namespace
    return any(
        (it.get("name"), it.get("namespace") or own) == (account, namespace)
        if it.get("kind") == "ServiceAccount"
        else it.get("name") in as_user
        for it in binding.subjects or ()
    )


def confined(others: Others, account: str, pods: Sequence[Pod]) -> Iterator[str]:
    """The account whose pods OpenShift runs as nobody that their image knows, though it could let them choose."""
    kinds = _ways_to_run(others)
    under = {kinds.get(it.metadata.annotations.get(_ADMITTED, "")) for it in pods} - {None}
    if account != NO_CHOICE and under == {"MustRunAsRange"} and "RunAsAny" in kinds.values():
        yield f"ServiceAccount {account}"


@once
def _ways_to_run(others: Others) -> Mapping[str, str]:
    """By the name of what confines pods, as whom these may run."""
    return {it.metadata.name: str(it.run_as_user.get("type")) for it in others if it.run_as_user}


def _only_lists(rules: Sequence[Mapping[str, Any]]) -> bool:
    """Whether it may list things and watch none: whoever follows a cluster does both."""
    verbs = {verb for it in rules for verb in it.get("verbs") or ()}
    return "list" in verbs and verbs.isdisjoint(("watch", _ANY))
