"""Rules for which deployment commands are available and which need a confirmation. No I/O."""

from controlroom.shared.row_accessors import split_health
from engine.stream.deploy_commands import DeployVerb
from engine.stream.state import DeployRow, Health, ScreenState

LOCAL = "local"
"""Name of the environment that runs in an emulator and holds no real resources."""
ENVIRONMENT_ORDER = ("local", "small", "dev", "staging", "prod")


def environment_row(state: ScreenState, environment: str) -> DeployRow | None:
    """Return the deployment status of ``environment``, or None if the engine does not know it."""
    return state.deploys.get(environment)


def environment_rows(state: ScreenState) -> list[DeployRow]:
    """Return all environments, ordered from local to production."""
    return sorted(
        state.deploys.values(),
        key=lambda row: (
            ENVIRONMENT_ORDER.index(row.environment)
            if row.environment in ENVIRONMENT_ORDER
            else len(ENVIRONMENT_ORDER),
            row.environment,
        ),
    )


def effective_verb(row: DeployRow | None, verb: DeployVerb) -> DeployVerb:
    """Return the deployment command to send for the one that the user chose.

    ``APPLY`` becomes ``APPROVE`` if a deployment plan awaits approval. Other commands are unchanged.
    """
    waits = row is not None and bool(row.plan)
    return DeployVerb.APPROVE if verb is DeployVerb.APPLY and waits else verb


def deploy_blocker(row: DeployRow | None, verb: DeployVerb) -> str:
    """Return why a deployment command is unavailable now, or an empty string if it is available."""
    if row is None:
        return "this engine cannot deploy"
    if row.busy and verb is not DeployVerb.HEALTH:
        return f"run {row.run} is in progress"
    if verb is DeployVerb.APPROVE and not row.plan:
        return "no plan needs approval"
    if verb in (DeployVerb.HEALTH, DeployVerb.ROLLBACK) and not row.good:
        return "this environment has no successful deployment yet"
    return ""


def checks_placeholder(row: DeployRow | None) -> str:
    """Return the text that explains why there are no health check results yet."""
    if row is not None and row.busy and row.phase == "health":
        return "checking"
    return (
        "not checked yet; press h to check"
        if row is not None and row.good
        else "nothing is deployed"
    )


def checks_summary(row: DeployRow | None) -> str:
    """Return a suffix for the panel title: how many of the health checks were conclusive."""
    if row is None or not row.checks:
        return ""
    nothing = sum(split_health(check)[0] is Health.UNKNOWN for check in row.checks)
    return f": {len(row.checks) - nothing} of {len(row.checks)} conclusive"


def needs_typed_name(row: DeployRow, verb: DeployVerb) -> bool:
    """Check whether the user must type the environment's name to confirm the command."""
    if verb is DeployVerb.APPROVE:
        return row.needs_name
    return verb in (DeployVerb.DESTROY, DeployVerb.ROLLBACK) and row.environment != LOCAL


def needs_confirmation(verb: DeployVerb) -> bool:
    """Check whether a deployment command needs a yes/no confirmation.

    This applies only to commands for which the user need not type the environment's name.
    """
    return verb in (DeployVerb.APPROVE, DeployVerb.ROLLBACK, DeployVerb.DESTROY)


def describe_deploy(row: DeployRow, verb: DeployVerb) -> list[str]:
    """Return the lines that describe a deployment command in its confirmation dialog."""
    lines = [f"target     {row.target}"]
    if verb is DeployVerb.APPROVE:
        lines += [f"run        {row.run}, build {row.build}", f"plan       {row.plan[:32]}"]
        lines += [f"           {split_health(hazard)[1]}" for hazard in row.hazards[:6]]
    if verb is DeployVerb.ROLLBACK:
        lines += [f"deployed   run {row.run}, build {row.build}", f"back to    run {row.back}"]
    if verb is DeployVerb.DESTROY:
        lines.append("this deletes all resources of the environment, including their data")
    return lines


def deploy_stale_reason(shown: DeployRow, verb: DeployVerb, live: ScreenState) -> str:
    """Return why a deployment command is outdated, or an empty string if it is not.

    The check compares the environment's current status with what the user saw when choosing the command.
    """
    row = environment_row(live, shown.environment)
    if reason := deploy_blocker(row, verb):
        return reason
    if row is not None and (row.run, row.plan) != (shown.run, shown.plan):
        return f"run {row.run} has replaced run {shown.run}"
    return ""
