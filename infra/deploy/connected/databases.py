"""Finds the security group rules through which a deployment would reach the databases. No I/O."""

from collections.abc import Collection, Mapping

from engine.core.codec import Malformed
from engine.integrations.aws.model import Resource
from engine.integrations.aws.operations import Json
from infra.account_facts import DatabaseRule, Network, PlanNote
from infra.deploy.connected.security_groups import admits


def database_rules(
    stores: Mapping[str, Resource],
    groups: Mapping[str, Json],
    network: Network,
    opened: Collection[str],
    source: str = "",
) -> tuple[tuple[DatabaseRule, ...], list[PlanNote]]:
    """Return the rules for ``stores``, and a note on each store that is not reachable without one.

    ``source`` is the deployment's security group, if it exists.

    Raises:
        Malformed: ``opened`` names a service that is no database in the network's VPC.
    """
    consent: dict[tuple[str, int], bool] = {}
    notes, reachable = list[PlanNote](), list[str]()
    for name, store in sorted(stores.items()):
        own = [groups[it] for it in sorted(store.security_groups) if it in groups]
        if not own:
            notes.append(PlanNote("database", f"The security groups of {name} are not known."))
            continue
        if (vpc := own[0]["VpcId"]) != network.vpc:
            advice = (
                "" if network.vpc else f" To change that, add --vpc {vpc} to the first deployment."
            )
            notes.append(
                PlanNote(
                    "database", f"{name} is in another VPC, so its locks cannot be read.{advice}"
                )
            )
            continue
        reachable.append(name)
        group, is_open = own[0]["GroupId"], admits(own, store.port, network, source)
        adds = name in opened and not is_open
        consent[group, store.port] = adds or consent.get((group, store.port), False)
        rule = f"an inbound rule for TCP {store.port} from the deployment's security group"
        if adds:
            text = f"{group} of {name} gets {rule}. It applies to all members of {group}."
            notes.append(PlanNote("database", text, is_warning=True))
        elif not is_open:
            text = f'{group} of {name} needs {rule}. To add it, list "{name}" in open_databases of [deploy].'
            notes.append(PlanNote("database", text))
    if unknown := set(opened) - set(reachable):
        raise Malformed(
            f"open_databases: {min(unknown)!r} is not a database or cache in {network.vpc}. "
            f"That VPC has {', '.join(reachable) or 'none'}"
        )
    return tuple(DatabaseRule(*key, it) for key, it in sorted(consent.items())), notes
