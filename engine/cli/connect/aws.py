"""``connect --aws``: discovers the resources of a region, and writes their settings."""

import argparse
import json
import sys

from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.common.edited_settings import validate_settings_text, write_settings_text
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.common.redacted_output import reveal
from engine.config.discovery.account_settings import WITHOUT_MACHINE, resource_texts, scope_text
from engine.config.discovery.settings_text import settings_head
from engine.config.loader import read_settings
from engine.core.aws.bindings import AutoScalingGroup, EcsService, LambdaAlias
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.toml_files import toml_text
from engine.core.redaction import printable
from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.cost import monthly_usd
from engine.integrations.aws.find import Discovery, discover
from engine.integrations.aws.model import Key, Kind
from engine.integrations.aws.permissions import fix_policies, read_policy
from engine.integrations.aws.report import SurveyReport
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.aws.survey import Survey
from engine.observe.topology.tree import tree_lines, tree_of
from engine.server.account_inspection import NOTHING_FOUND, service_names

MAX_RESOURCES = 200
"""The list of a fleet's services must fit into one entry of the ledger."""


def print_policies(scope: AwsConfig) -> None:
    """Print both IAM policies as one JSON object. The one for reading needs no credentials."""
    policies = {"read": read_policy()}
    try:
        survey = discover(scope, _note).survey
    except Malformed as error:
        _note(f"The policy for fixes names your resources, and is left out. {error}")
    else:
        for number, policy in enumerate(fix_policies([*survey.account.resources.values()]), 1):
            policies["fix" if number == 1 else f"fix-{number}"] = policy
        for failure in survey.failures[:1]:
            why = failure.limitation(survey.region)
            step = (
                "Attach the policy for reading, and run this again."
                if failure.permission
                else why.remedy
            )
            _note(f"The policy for fixes may be incomplete. {why.problem} {step}")
        if any(it.kind is Kind.GROUP for it in survey.account.resources):
            _note(
                "The undo of a launch template needs further rights (docs/how-to/aws.md#permissions)."
            )
    print(reveal(json.dumps(policies, indent=2)))


def write_account_settings(
    args: argparse.Namespace, scope: AwsConfig, modes: tuple[str, ...]
) -> None:
    """Show the resources in ``scope``, and write the settings file or add to it.

    Raises:
        CommandError: Nothing can be monitored, or the file cannot be used.
    """
    questions = TerminalPrompter(take_defaults=args.yes)
    try:
        scope, taken, listed, has_scope = _existing(args, scope)
        found = discover(scope, lambda it: print(it, flush=True))
    except Malformed as error:
        raise CommandError(printable(str(error))) from None
    scope = scope if has_scope else replace(scope, account=found.account)
    names = service_names(found.survey, taken) | listed
    _show(found.survey, names, len({*taken, *names.values()}))
    tables = [] if has_scope else [scope_text(scope)]
    tables += resource_texts(scope, found.survey.account, names, listed)
    if not tables:
        print(f"{args.file} already lists all of these resources", flush=True)
        return
    head = (
        toml_text(args.file).rstrip()
        if args.file.exists()
        else _head(args, found, questions, modes)
    )
    text = "\n\n".join((head, *tables)) + "\n"
    validate_settings_text(text, args.file)
    if not questions.agreed(f"Write {args.file} ({len(text.splitlines())} lines)?", default=True):
        raise CommandError("nothing was written")
    write_settings_text(args.file, text)


def _head(
    args: argparse.Namespace, found: Discovery, questions: TerminalPrompter, modes: tuple[str, ...]
) -> str:
    mode = args.mode or questions.choice(
        "Mode for fixes (observe only reports them, ask needs approval, auto runs them)?",
        modes,
        "observe",
    )
    return f"{settings_head(f'aws-{found.account}', mode)}\n\n{WITHOUT_MACHINE}"


def _existing(
    args: argparse.Namespace, scope: AwsConfig
) -> tuple[AwsConfig, list[str], dict[Key, str], bool]:
    """Return the scope as the file narrows it, the file's names and resources, and whether it has the scope."""
    if not args.file.exists():
        return scope, [], {}, False
    settings, manifest, _ = read_settings(args.file)
    if settings.fleet:
        raise Malformed(
            f"{args.file} keeps its services in {settings.fleet}. Choose another settings file"
        )
    same = [it for it in settings.aws if it.region == scope.region]
    if any(
        (it.profile, it.tags, it.stacks) != (scope.profile, scope.tags, scope.stacks) for it in same
    ):
        raise Malformed(
            f"[[aws]] in {args.file} has another profile, tag or stack for {scope.region}. "
            "Use the same options, edit that table, or choose another settings file"
        )
    listed = {
        it.key: name
        for name, it in settings.resources.items()
        if isinstance(it, AwsResource) and (it.region, it.profile) == (scope.region, scope.profile)
    }
    # Two services for one resource would fix it twice.
    bound = tuple(filter(None, map(_bound_name, settings.resources.values())))
    scope = same[0] if same else replace(scope, exclude_names=bound)
    return scope, [it.name for it in manifest.service], listed, bool(same)


def _bound_name(binding: object) -> str:
    match binding:
        case EcsService(_, name) | LambdaAlias(name) | AutoScalingGroup(name):
            return name
        case _:
            return ""


def _show(survey: Survey, names: dict[Key, str], total: int) -> None:
    report = SurveyReport(survey, names)
    result = report.result()
    states = {it.name: f"{it.state}: {it.detail}" for it in result.sites}
    tree = tree_lines(
        tree_of(report.system_map()),
        lambda it: states.get(it.name, "") if it.kind == "site" else "",
    )
    gaps = dict.fromkeys(f"Not checked: {it.error}" for it in result.unavailable)
    print(printable("\n".join(("", *tree, "", *gaps))), flush=True)
    if not names:
        raise CommandError("no resource could be read" if gaps else NOTHING_FOUND.text)
    if total > MAX_RESOURCES:
        raise CommandError(
            f"the settings would have {total:,} resources, and one engine monitors {MAX_RESOURCES}. "
            "Narrow the scope with --tag or --stack"
        )
    print(
        f"Polling costs about ${monthly_usd(survey.account.resources.values()):,.2f} a month at list prices.",
        f"For the IAM policies, run: {COMMAND} connect --aws --print-permissions",
        f"To monitor from inside the account, run: {COMMAND} deploy apply small --email ADDRESS",
        sep="\n",
        flush=True,
    )


def _note(text: str) -> None:
    print(printable(text), file=sys.stderr, flush=True)
