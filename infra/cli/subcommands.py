"""The subcommands of ``deploy``.

Import this module only after dependencies are installed.
"""

import argparse
import sys
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.reports.incidents.postmortem.escaping import plain
from infra.deploy.formatting import (
    finding_line,
    paused_cost_lines,
    plan_lines,
    run_line,
    summarise_checks,
)
from infra.deploy.journal import DeployRunDirectory, DeployRunStore, default_root, write_durably
from infra.deploy.plan import DeployPlan
from infra.deploy.run import (
    DeployApproved,
    DeployCheckVerdict,
    DeployKind,
    DeployPhase,
    DeployRunState,
    DeployStopped,
)
from infra.environments import Environment
from infra.target import WrongTarget

if TYPE_CHECKING:
    from infra.deploy.runner import ApprovalPrompt, DeploymentRequest


EXIT_AWAITING_APPROVAL = 3
"""Exit code when the plan is waiting for approval."""
SHOWN_RUNS = 20


def run_subcommand(args: argparse.Namespace) -> int:
    """Run the requested subcommand and return its exit code.

    Raises:
        CommandError: The subcommand failed. The message gives the reason and the fix.
    """
    shelf = DeployRunStore(args.state or default_root(), args.environment)
    try:
        if args.verb == "history":
            return _history(args, shelf)
        environment = _environment(args, shelf)
        if args.verb == "health":
            return _health(args, environment, shelf)
        if args.verb in ("pause", "resume"):
            return _pause_or_resume(args, environment, shelf)
        if args.verb in ("screens", "activate"):
            from infra.cli.screens import connect_to_deployment

            return connect_to_deployment(args, environment, shelf)
        if args.read_only:
            return _compare(args, environment, shelf)
        return _run(args, environment, shelf)
    except (Malformed, ValueError, WrongTarget) as error:
        raise CommandError(str(error)) from None


def _environment(args: argparse.Namespace, store: DeployRunStore) -> Environment:
    """Return the selected environment, and save the options that belong to its settings."""
    from infra.deploy.connected.selection import select_environment
    from infra.deploy.connected.settings import save_options

    found = select_environment(store, getattr(args, "config", None))
    deploys = args.verb in ("plan", "apply")
    options = {
        name: it for name in ("email", "vpc") if (it := getattr(args, name, None)) is not None
    }
    if options and not (deploys and found.user_settings):
        raise CommandError(
            f"--{min(options)} needs plan or apply, and the settings of connect --aws", exit_code=2
        )
    if (file := found.user_settings) is None:
        return found
    if args.assembly is not None:
        raise CommandError(
            f"--assembly would replace the settings of {file}. Remove the option", exit_code=2
        )
    if deploys:
        found = select_environment(store, file)  # Its profile may have been edited.
    if options.get("vpc"):
        from engine.config.loader import read_settings
        from infra.deploy.connected.network import check_vpc
        from infra.deploy.context import connect_to_account

        check_vpc(
            found, read_settings(file)[0].deploy, options["vpc"], connect_to_account(found, store)
        )
    if options:
        save_options(file, options)
    return found


def _print_line(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')}  {plain(line)}", flush=True)


# --- deployment runs ------------------------------------------------------------------------------


def _run(args: argparse.Namespace, environment: Environment, shelf: DeployRunStore) -> int:
    from engine.core.aws.clients import AWS_ERRORS
    from infra.cli.pausing import require_not_paused
    from infra.deploy.cloud import CloudFailed
    from infra.deploy.connected.selection import SELECTION_FILE
    from infra.deploy.context import open_deployment_context, stop_emulator
    from infra.deploy.local_lock import DeployLockHeld
    from infra.localaws import LocalAwsFailed

    kind = DeployKind(args.verb)
    _validate_request(args, environment, shelf, kind)
    try:
        cloud, conductor = open_deployment_context(
            args, environment, shelf, _print_line, _approval_prompt(environment)
        )
        if kind in (DeployKind.APPLY, DeployKind.ROLLBACK):
            require_not_paused(cloud, environment)
        run = conductor.conduct(request_from_args(args, kind))
    except (DeployLockHeld, WrongTarget, LocalAwsFailed, CloudFailed, *AWS_ERRORS) as error:
        raise CommandError(str(error)) from None
    except KeyboardInterrupt:
        _print_line(f"interrupted; {_latest_run_status(shelf)}")
        raise
    except OSError as error:
        raise CommandError(f"{error}; {_latest_run_status(shelf)}") from None
    if environment.starts_emulator and kind is DeployKind.DESTROY and run.is_successful:
        stop_emulator(shelf)
        _print_line("stopped the emulator")
    if kind is DeployKind.DESTROY and run.is_successful:
        (shelf.path / SELECTION_FILE).unlink(missing_ok=True)
        if not environment.emulated:
            _print_line(
                "AWS Backup keeps the file system for 35 days, and the CDK's registry and bucket keep the settings"
            )
    return _report_outcome(args, environment, run, conductor.directory)


def request_from_args(args: argparse.Namespace, kind: DeployKind) -> DeploymentRequest:
    """Build the deployment request from the command-line arguments."""
    from infra.deploy.runner import DeploymentRequest

    return DeploymentRequest(kind, args.approve, args.confirm, args.number or 0)


def _validate_request(
    args: argparse.Namespace, environment: Environment, shelf: DeployRunStore, kind: DeployKind
) -> None:
    """Reject a deploy command that is not allowed or lacks its ``--confirm``, before anything starts."""
    from infra.environments import DeployApprovalPolicy

    if kind is DeployKind.DESTROY and environment.protected:
        raise CommandError(f"{environment.name} is protected, so this command cannot destroy it")
    named = environment.approval is DeployApprovalPolicy.TYPED_NAME or (
        kind is DeployKind.DESTROY and not environment.starts_emulator
    )
    if (
        kind in (DeployKind.DESTROY, DeployKind.ROLLBACK)
        and named
        and args.confirm != environment.name
    ):
        raise CommandError(f"confirm with the environment's name: --confirm {environment.name}")
    if kind is DeployKind.DESTROY and environment.starts_emulator:
        from infra.localaws import find_local_aws

        if find_local_aws(shelf.emulator) is None:
            shelf.forget()
            raise CommandError("nothing to destroy: the emulator is not running", exit_code=0)


def _report_outcome(
    args: argparse.Namespace,
    environment: Environment,
    run: DeployRunState,
    directory: DeployRunDirectory,
) -> int:
    """Print the result of a deployment run and return the command's exit code."""
    if args.json is not None:
        _write_json(args.json, {"run": run, "folder": str(directory.path)})
    if directory.plan.exists() and run.phase is DeployPhase.APPROVAL:
        plan = msgspec.json.decode(directory.plan.read_bytes(), type=DeployPlan)
        for line in plan_lines(plan, run.plan):
            print(line)
        confirm = f" --confirm {environment.name}" if run.needs_name else ""
        print(
            f"approve  {COMMAND} deploy apply {environment.name} --approve {run.plan[:12]}{confirm}"
        )
        return 0 if args.verb == "plan" else EXIT_AWAITING_APPROVAL
    if run.findings:
        print(summarise_checks(run.findings))
    if run.is_successful:
        _print_line(f"run {run.number}: {run.phase.value}, build {run.build}")
        if environment.starts_emulator and run.phase is DeployPhase.DONE:
            print(f"the emulator is still running; stop it with {COMMAND} deploy destroy local")
        elif run.phase is DeployPhase.DONE:
            print(f"open its console with {COMMAND} deploy screens {environment.name}")
        return 0
    remedy = f"; {run.remedy}" if run.remedy else ""
    raise CommandError(f"run {run.number} {run.phase.value}: {run.reason}{remedy}")


def _latest_run_status(shelf: DeployRunStore) -> str:
    """Describe the state of the latest deployment run, to show after an interruption."""
    directory = shelf.newest()
    if directory is None:
        return "no deployment run was started"
    try:
        run = directory.run()
    except Malformed as error:
        return str(error)
    if run.over:
        return f"run {run.number} has finished: {run.phase.value}"
    return (
        f"run {run.number} is in phase {run.phase.value}. To continue it, run {COMMAND} "
        f"deploy apply {run.environment}"
    )


def _approval_prompt(environment: Environment) -> ApprovalPrompt:
    """Return a function that asks the user to approve a deployment plan.

    That function returns None if there is no terminal.
    """

    def ask(plan: DeployPlan, digest: str) -> DeployApproved | DeployStopped | None:
        if not (sys.stdin.isatty() and sys.stdout.isatty()):
            return None
        from infra.deploy.runner import user_at_host
        from infra.environments import DeployApprovalPolicy

        for line in plan_lines(plan, digest):
            print(line)
        named = environment.approval is DeployApprovalPolicy.TYPED_NAME
        wanted = environment.name if named else "yes"
        word = input(f"Apply this plan? Type {wanted!r} to approve, or anything else to cancel: ")
        if word != wanted:
            return DeployStopped("not approved")
        return DeployApproved(digest, user_at_host(), word if named else "")

    return ask


# --- pause and resume -----------------------------------------------------------------------------


def _pause_or_resume(
    args: argparse.Namespace, environment: Environment, shelf: DeployRunStore
) -> int:
    """Pause or resume the environment, then run the health checks so that UIs show the new state."""
    from botocore.exceptions import BotoCoreError, ClientError

    from infra.cli.pausing import EnvironmentPauser, deployment_locks
    from infra.deploy.cloud import CloudFailed
    from infra.deploy.context import current_deployment
    from infra.deploy.local_lock import DeployLockHeld
    from infra.environments import DeployApprovalPolicy

    pauses = args.verb == "pause"
    if (
        pauses
        and environment.approval is DeployApprovalPolicy.TYPED_NAME
        and args.confirm != environment.name
    ):
        raise CommandError(
            f"no incident is fixed while {environment.name} is paused. Confirm with --confirm "
            f"{environment.name}"
        )
    try:
        deployment = current_deployment(environment, shelf)
        _print_line(f"{args.verb}: {deployment.directory.run().target}")
        with deployment_locks(shelf, deployment) as lost:
            pauser = EnvironmentPauser(environment, deployment, _print_line, lost)
            if pauses:
                pauser.pause()
            else:
                pauser.resume()
    except (DeployLockHeld, WrongTarget, CloudFailed, ClientError, BotoCoreError) as error:
        raise CommandError(str(error)) from None
    except KeyboardInterrupt:
        _print_line(
            f"interrupted: run {COMMAND} deploy {args.verb} {environment.name} to continue, or "
            f"{COMMAND} deploy {'resume' if pauses else 'pause'} {environment.name} to undo"
        )
        raise
    if pauses:
        _print_line(
            f"{environment.name} is paused; start it again with {COMMAND} deploy resume {environment.name}"
        )
        for line in paused_cost_lines(pauser.bill):
            print(line)
    else:
        _print_line(f"{environment.name} has resumed; running the health checks")
    return _health(args, environment, shelf)


# --- read-only subcommands ------------------------------------------------------------------------


def _health(args: argparse.Namespace, environment: Environment, shelf: DeployRunStore) -> int:
    from infra.deploy.cloud import CloudFailed
    from infra.deploy.context import check_health_and_drift

    try:
        report = check_health_and_drift(
            environment, shelf, lambda finding: print(finding_line(finding), flush=True)
        )
    except (WrongTarget, CloudFailed) as error:
        raise CommandError(str(error)) from None
    if report.drifted is None:
        print("drift: could not be checked")
    else:
        print(f"drift: {', '.join(report.drifted) or 'none, every stack matches its template'}")
    print(summarise_checks(report.findings))
    if args.json is not None:
        _write_json(args.json, report)
    failed = [f.name for f in report.findings if f.verdict is DeployCheckVerdict.FAILED]
    if failed:
        raise CommandError(f"{', '.join(failed)} failed")
    return 0


def _compare(args: argparse.Namespace, environment: Environment, shelf: DeployRunStore) -> int:
    """Show what a deployment would change, using only read permissions."""
    from botocore.exceptions import BotoCoreError, ClientError

    from infra.app import SynthesisFailed, synthesise
    from infra.deploy.cloud import CloudFailed
    from infra.deploy.connected.facts import with_account_facts, with_staged_settings
    from infra.deploy.connected.selection import STAGED_SETTINGS
    from infra.deploy.context import connect_to_account, deployed_source
    from infra.deploy.planning import plan_from_templates
    from infra.operator_key import with_first_operators

    try:
        cloud = connect_to_account(environment, shelf)
        with tempfile.TemporaryDirectory() as scratch:
            if args.assembly is None and (
                environment.user_settings or environment.settings_file.exists()
            ):
                environment = with_first_operators(environment, cloud.outputs)
                environment = with_staged_settings(
                    environment, cloud, shelf.make().path / STAGED_SETTINGS
                )
                environment = with_account_facts(environment, cloud, _print_line)
            assembly = args.assembly or synthesise(
                environment, deployed_source(environment).build, Path(scratch, "assembly")
            )
            plan = plan_from_templates(cloud, environment, assembly)
    except (WrongTarget, CloudFailed, SynthesisFailed, BotoCoreError, ClientError) as error:
        raise CommandError(str(error)) from None
    for line in plan_lines(
        plan, "cannot be approved: only templates were compared, and no change set was created"
    ):
        print(line)
    if args.json is not None:
        _write_json(args.json, plan)
    return 0


def _history(args: argparse.Namespace, shelf: DeployRunStore) -> int:
    if args.number is not None:
        for line in shelf.directory(args.number).lines():
            print(msgspec.json.encode(line).decode())
        return 0
    runs = list(shelf.runs())[:SHOWN_RUNS]
    for directory, run in runs:
        print(run_line(run, began_at(directory)))
    if not runs:
        print(
            f"no deployment has run from this machine. Start one with {COMMAND} deploy apply {shelf.environment}, "
            f"or check an existing one with {COMMAND} deploy health {shelf.environment}"
        )
    if args.json is not None:
        _write_json(args.json, [run for _, run in runs])
    return 0


def began_at(directory: DeployRunDirectory) -> str:
    """Return the start time of a deployment run as a UTC string."""
    lines = directory.lines()
    at_ms = lines[0].at_ms if lines else 0
    return datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%SZ")


def _write_json(path: Path, what: object) -> None:
    write_durably(path, msgspec.json.format(msgspec.json.encode(what), indent=2))
