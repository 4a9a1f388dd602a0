"""The command line of Incident Commander.

Every command is a module with ``add_arguments(parser)`` and ``run(args) -> int``. Only the chosen
command's module is imported, so that ``--help`` stays fast and loads no UI library. Old names of
commands and flags are listed in ``engine/_compat/command_aliases.txt``.
"""

import argparse
import importlib
import os
import sys
import traceback
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn, Protocol, cast

if (
    __name__ == "__main__"
    and "engine.process" in sys.modules
    and "engine._compat" not in sys.modules
):
    # The fork server of an older release started this process, and its modules do not fit this file.
    # A new interpreter keeps the PID, the standard streams and the signal at the parent's exit.
    os.execv(sys.executable, [sys.executable, *sys.argv])  # noqa: S606 -- this same program

from engine._compat.command_aliases import (
    current_flag,
    released_command,
    released_flags,
    renamed_flags,
)
from engine.cli import CommandError
from engine.cli.program import INSTALLED, NAME, VERSION, platform_error, use_utf8_output
from engine.core.net.url_passwords import mask_url_passwords

if TYPE_CHECKING:
    from engine.core.paths import DataPaths
    from engine.stream.deploy_commands import Deployer
    from engine.stream.drill_commands import DrillController
    from engine.stream.remote import RemoteEngine

FAILED = 1
MISUSED = 2
INTERRUPTED = 130
"""128 + SIGINT, as shells report it."""
NOT_FROM_AFAR = (
    "this command works only on the engine's host; commands that work remotely list "
    "--connect in their --help"
)
PIPE_CLOSED = 141
"""128 + SIGPIPE: the reader of standard output has closed the pipe."""


class Command(NamedTuple):
    """One CLI command: its name, help summary, implementing module and usage examples."""

    name: str
    summary: str
    module: str
    """The module that implements the command. It is imported only when the command is chosen."""
    examples: tuple[str, ...]
    """The example arguments, after ``main.py``, that are shown below the command's help."""
    add_arguments: str = "add_arguments"
    """The function of the module that adds the command's arguments."""

    @property
    def released(self) -> tuple[str, ...]:
        """The command's name in earlier releases, as a tuple of words. The first is ``args.command``."""
        return released_command(self.name)


COMMANDS = (
    Command(
        "demo",
        "start a sample shop, the agents that monitor it, and the console",
        "chaos.cli.up",
        (
            "demo --drill demo",
            "demo --no-drill",
            "demo --plain",
            "demo --drill demo --window",
            "demo --drill database-lock --dry-run",
        ),
    ),
    Command(
        "inspect",
        "check this machine's disks, databases and web traffic once, and list what is wrong or at risk",
        "engine.cli.inspect",
        (
            "inspect",
            "inspect --ignore host.clock",
            "inspect --json    # exit code: 0 healthy, 1 warning, 2 critical, 3 not all checks ran",
        ),
    ),
    Command(
        "connect",
        "discover the services on this machine, write a settings file and start monitoring",
        "engine.cli.connect",
        (
            "connect",
            "connect --yes --no-start",
            "connect shop.toml --only docker --only systemd",
            "connect --mode ask",
            "connect --install",
            "connect --print-permissions",
        ),
    ),
    Command(
        "backtest",
        "replay your Prometheus history and report the incidents and fixes that would have been found",
        "engine.cli.backtest",
        (
            "backtest --prometheus http://localhost:9090",
            "backtest --prometheus http://localhost:9090 --since 7d --out report.md --out report.json",
            "backtest --prometheus http://localhost:9090 --releases releases.csv --pages incidents.csv",
            "backtest --prometheus http://localhost:9090 --settings shop.toml",
        ),
    ),
    Command(
        "console",
        "show the live status of services, incidents and approval requests in the terminal",
        "controlroom.cli.console",
        ("console", "console --all", "console --plain", "console --replay LEDGER"),
    ),
    Command(
        "web",
        "print the address of the web interface with a one-time login link",
        "engine.cli.web",
        ("web", "web --open", "web --sign-out-all"),
    ),
    Command(
        "window",
        "show services, agents and their messages in a 3D window",
        "controlroom.cli.window",
        ("window", "window --connect ws://127.0.0.1:8700", "window --replay LEDGER --presentation"),
    ),
    Command(
        "ask",
        "ask a question about current or past incidents in plain English",
        "engine.cli.ask",
        (
            "ask",
            'ask "why is checkout slow?"',
            "ask what happened last night",
            "ask 7:41",
            'ask --json "is payments healthy?"',
        ),
    ),
    Command(
        "doctor",
        "check this machine and your setup, and show how to fix each problem",
        "engine.cli.doctor",
        ("doctor", "doctor --config prod.toml", "doctor --data-dir DIR"),
    ),
    Command(
        "incident list",
        "list open and past incidents, newest first",
        "engine.cli.incident",
        ("incident list", "incident list --service payments --kind crash --since 90d timeout"),
    ),
    Command(
        "incident show",
        "show the summary and timeline of one incident",
        "engine.cli.incident",
        ("incident show", "incident show 7"),
    ),
    Command(
        "incident explain",
        "show the candidates for an incident's cause, what was ruled out, the waits and each vote",
        "engine.cli.incident_explain",
        ("incident explain", "incident explain 7 --json"),
    ),
    Command(
        "incident investigate",
        "let a language model look for the cause of an incident with tools that only read",
        "engine.cli.investigate",
        (
            "incident investigate",
            "incident investigate 7 --fallback-model",
            "incident investigate 7 --background",
        ),
    ),
    Command(
        "incident declare",
        "open an incident that the agents have not detected",
        "engine.cli.incident_control",
        (
            "incident declare 'Checkout shows wrong totals'",
            "incident declare 'Emails are late' --service worker --severity 3",
        ),
        "add_declare_arguments",
    ),
    Command(
        "incident severity",
        "set the severity of an open incident",
        "engine.cli.incident_control",
        ("incident severity 7 1",),
        "add_severity_arguments",
    ),
    Command(
        "incident note",
        "send a note to the responders of an open incident",
        "engine.cli.incident_control",
        ("incident note 7 'I am restoring the backup'",),
        "add_note_arguments",
    ),
    Command(
        "incident act",
        "run a permitted action on a service, such as a restart, after the agents check it",
        "engine.cli.incident_action",
        (
            "incident act payments",
            "incident act payments restart    # 0 done and healthy, 4 otherwise, 1 error",
        ),
    ),
    Command(
        "incident resolve",
        "close an open incident as resolved",
        "engine.cli.incident_control",
        ("incident resolve 7 --note 'Restored the backup'",),
        "add_resolve_arguments",
    ),
    Command(
        "incident false-alarm",
        "close an open incident as a false alarm",
        "engine.cli.incident_control",
        ("incident false-alarm 7",),
        "add_false_alarm_arguments",
    ),
    Command(
        "incident export",
        "write the postmortem of one incident",
        "engine.cli.incident",
        (
            "incident export 7 --format html --out postmortem.html",
            "incident export 7 --template ours.md --certificates proofs",
        ),
    ),
    Command(
        "incident export-recording",
        "write a redacted recording of an incident, from which its diagnosis can be replayed",
        "engine.cli.incident_recording",
        ("incident export-recording", "incident export-recording 7 --out wrong-cause.json.xz"),
    ),
    Command(
        "incident report",
        "compare the fixes that Incident Commander ran or proposed with what people did",
        "engine.cli.report",
        (
            "incident report",
            "incident report --week",
            "incident report --since 2026-05-01 --format md",
        ),
    ),
    Command(
        "incident runbook",
        "search your runbooks and the fixes of similar past incidents",
        "engine.cli.runbook",
        (
            "incident runbook",
            'incident runbook "checkout slow"',
            "incident runbook --dir ops/runbooks disk full",
            "incident runbook --service payments --kind crash timeout",
        ),
    ),
    Command(
        "change list",
        "list the changes of your services with their verdicts, newest first",
        "engine.cli.change",
        (
            "change list",
            "change list --service shop --since 36h",
            "change list --verdict unhealthy",
        ),
        "add_list_arguments",
    ),
    Command(
        "change show",
        "show the diff and the verdict of one change, and how to undo it",
        "engine.cli.change",
        ("change show 3fa1b2c4",),
        "add_show_arguments",
    ),
    Command(
        "change verify",
        "wait for the verdict on a deployment, and return it as the exit code",
        "engine.cli.change_verify",
        (
            "change verify shop    # 0 healthy, 3 unhealthy, 4 inconclusive, 5 no change, 1 error",
            "change verify shop --rollback",
            "change verify shop --since 10m --timeout 10m",
        ),
    ),
    Command(
        "change undo",
        "have a change undone, under the usual policy and quorum",
        "engine.cli.change_undo",
        ("change undo 3fa1b2c4    # 0 undone, 4 not undone, 1 error",),
    ),
    Command(
        "change record",
        "record a change that cannot be observed, such as a feature flag",
        "engine.cli.change_record",
        ("change record shop new-checkout --description 'on for half of the users'",),
    ),
    Command(
        "maintenance start",
        "stop fixes and pages for some services for a limited time; monitoring continues",
        "engine.cli.pause",
        ("maintenance start payments", "maintenance start payments --for 1h --reason 'new disks'"),
        "add_start_arguments",
    ),
    Command(
        "maintenance end",
        "end maintenance windows early",
        "engine.cli.resume",
        ("maintenance end payments", "maintenance end"),
    ),
    Command(
        "maintenance list",
        "list the active maintenance windows",
        "engine.cli.pause",
        ("maintenance list",),
        "add_list_arguments",
    ),
    Command(
        "freeze",
        "stop all automatic fixes immediately; this works even if the agents are down",
        "engine.cli.freeze",
        ("freeze",),
    ),
    Command(
        "unfreeze",
        "allow automatic fixes again after the freeze command",
        "engine.cli.freeze",
        ("unfreeze",),
    ),
    Command(
        "fleet show",
        "list the monitored services",
        "engine.cli.fleet",
        ("fleet show",),
        "add_show_arguments",
    ),
    Command(
        "fleet set",
        "apply the list of services in a settings file to the running instance",
        "engine.cli.fleet",
        ("fleet set prod.toml",),
        "add_set_arguments",
    ),
    Command(
        "fleet alias",
        "add another name that a service has in traces and metrics",
        "engine.cli.fleet",
        ("fleet alias orders bookings-api",),
        "add_alias_arguments",
    ),
    Command(
        "fleet ignore",
        "ignore a service name in the telemetry, so that it is no longer reported as unknown",
        "engine.cli.fleet",
        ("fleet ignore kube-proxy",),
        "add_ignore_arguments",
    ),
    Command(
        "fleet call",
        "declare that one service calls another, which helps to find the root cause of a failure",
        "engine.cli.fleet",
        ("fleet call front reports",),
        "add_call_arguments",
    ),
    Command(
        "policy show",
        "show the active policy: which fixes run automatically and which require approval",
        "engine.cli.policy",
        ("policy show",),
        "add_show_arguments",
    ),
    Command(
        "policy set",
        "apply a new policy (which fixes may run without approval) from a file",
        "engine.cli.policy",
        ("policy set careful.toml", "policy set careful.toml --timeout 30"),
        "add_set_arguments",
    ),
    Command(
        "policy trust",
        "show or set whether a service's fixes are only reported (observe), need "
        "approval (ask) or run automatically (auto)",
        "engine.cli.trust",
        (
            "policy trust",
            "policy trust payments ask",
            "policy trust payments auto --fix restart-service",
            "policy trust payments auto --force",
        ),
    ),
    Command(
        "notify status",
        "show the open notifications and their delivery status",
        "engine.cli.notify",
        ("notify status",),
        "add_status_arguments",
    ),
    Command(
        "notify test",
        "send a test notification, then update and resolve it",
        "engine.cli.notify",
        ("notify test --config prod.toml", "notify test slack --config prod.toml"),
        "add_test_arguments",
    ),
    Command(
        "notify link",
        "print a personal link for viewing and acknowledging incidents on a phone",
        "engine.cli.notify",
        ("notify link ana", "notify link ana --days 7", "notify link ana --revoke"),
        "add_link_arguments",
    ),
    Command(
        "notify authorize",
        "allow acknowledgements and notes from notification channels such as Slack to be "
        "recorded on incidents",
        "engine.cli.notify",
        ("notify authorize",),
        "add_authorize_arguments",
    ),
    Command(
        "node add",
        "add another machine to monitor (a node): print a one-time command to run on it",
        "engine.cli.node",
        ("node add db1 --listen 192.168.1.5:8700",),
    ),
    Command(
        "node list",
        "list the monitored machines (nodes) with their last contact, version, freeze "
        "state and services",
        "engine.cli.node",
        ("node list", "node list --json"),
    ),
    Command(
        "node move",
        "record that a service now runs on another machine",
        "engine.cli.node",
        ("node move postgres db2",),
    ),
    Command(
        "node permit",
        "allow a machine to restart one of its services on its own while it is "
        "disconnected from the agents",
        "engine.cli.node",
        ("node permit postgres --times 2 --period 1h",),
    ),
    Command(
        "node spread",
        "distribute the agents over all machines, for fault tolerance; each moved agent "
        "gets a new key",
        "engine.cli.node",
        ("node spread",),
    ),
    Command(
        "node remove",
        "remove a machine from the installation and stop monitoring its services",
        "engine.cli.node",
        ("node remove db1",),
    ),
    Command(
        "node token",
        "create, list and revoke reusable tokens with which machines join as nodes",
        "engine.cli.node",
        ("node token create --expires 7d", "node token list"),
    ),
    Command(
        "node bus",
        "list the servers of the agents' message bus, or allow a machine to run one",
        "engine.cli.node",
        ("node bus", "node bus db1"),
    ),
    Command(
        "node join",
        "join this machine to an existing installation as a node, so that its services "
        "are monitored",
        "engine.cli.join",
        (
            "node join TOKEN",
            "node join TOKEN --install",
            "node join",
            "node join TOKEN --external-monitor --config monitor.toml",
        ),
    ),
    Command(
        "node leave",
        "disconnect this machine from the installation that it joined, and delete its keys",
        "engine.cli.leave",
        ("node leave",),
    ),
    Command(
        "access invite",
        "print a one-time invitation that gives a person access from their own machine",
        "engine.cli.operator",
        ("access invite ana", "access invite ana --role admin --listen 192.168.1.5:8700"),
    ),
    Command(
        "access accept",
        "accept an invitation to a remote installation: create your key on this machine "
        "and register it",
        "engine.cli.operator",
        ("access accept INVITATION",),
    ),
    Command(
        "access enrol",
        "register yourself as the first operator (user) of a deployment that has none",
        "engine.cli.operator",
        ("access enrol",),
    ),
    Command(
        "access add-device",
        "enrol your phone or another browser with a QR code, so that it can approve fixes",
        "engine.cli.add_device",
        ("access add-device", "access add-device ana-tablet"),
    ),
    Command(
        "access authorize",
        "create a key with which a program, such as an AI assistant, may propose actions",
        "engine.cli.authorize_client",
        ("access authorize assistant", "access authorize assistant --key-file assistant.key"),
    ),
    Command(
        "access list",
        "list the people who have access with their roles and devices, the API clients and the "
        "open invitations",
        "engine.cli.operator",
        ("access list",),
    ),
    Command(
        "access revoke",
        "revoke a device, an API client, or a person's access or invitation, and void the "
        "invitations and join tokens that this person issued",
        "engine.cli.operator",
        ("access revoke ana", "access revoke ana-phone"),
    ),
    Command(
        "access forget",
        "delete your key for a remote installation from this machine",
        "engine.cli.operator",
        ("access forget prod",),
    ),
    Command(
        "access token",
        "issue, list and revoke expiring tokens for the console and other clients",
        "engine.cli.token",
        (
            "access token issue wall-display",
            "access token issue alice --scope operator --hours 8 --out alice.token",
            "access token list",
            "access token revoke alice",
        ),
    ),
    Command(
        "admin backup",
        "back up the data directory of a running or stopped instance to one file, which "
        "contains private keys",
        "engine.cli.backup",
        ("admin backup prod.backup", "admin backup --data-dir DIR /mnt/backups/prod.backup"),
    ),
    Command(
        "admin restore",
        "restore a backup into a new data directory",
        "engine.cli.restore",
        ("admin restore prod.backup NEW_DIR",),
    ),
    Command(
        "admin upgrade",
        "upgrade an instance from an older release to the newest data format",
        "engine.cli.upgrade",
        ("admin upgrade", "admin upgrade DIR", "admin upgrade DIR --cancel"),
    ),
    Command(
        "admin verify",
        "verify the signatures in a ledger (the audit log) or in a certificate (a signed "
        "decision) offline, using only public keys",
        "engine.cli.verify",
        ("admin verify LEDGER", "admin verify --trust KEYS LEDGER"),
    ),
    Command(
        "admin replace-agent",
        "replace a faulty or compromised agent with a new process that has a new key",
        "engine.cli.agent",
        ("admin replace-agent diagnosis-1",),
        "add_replace_arguments",
    ),
    Command(
        "admin uninstall",
        "remove the service that connect --install installed, and list the files that remain",
        "engine.cli.disconnect",
        ("admin uninstall", "admin uninstall shop.toml"),
    ),
    Command(
        "admin llm-usage",
        "show the LLM costs, and the savings from trying a cheaper model first",
        "engine.cli.llm_usage",
        ("admin llm-usage", "admin llm-usage --days 7", "admin llm-usage --what-if"),
    ),
    Command(
        "admin llm-eval",
        "measure how often your language model finds the known causes of recorded incidents",
        "engine.cli.llm_eval",
        (
            "admin llm-eval --llm models.toml",
            "admin llm-eval --list",
            "admin llm-eval --llm prod.toml --cases ours.toml --repeat 3 --json",
        ),
    ),
    Command(
        "admin mcp",
        "query the external MCP servers that your settings list",
        "engine.cli.mcp",
        ("admin mcp tools --config prod.toml", "admin mcp ask 7"),
        "add_client_arguments",
    ),
    Command(
        "serve engine",
        "run the central server (the engine) with its agents, without a UI",
        "engine.cli.engine",
        ("serve engine --config prod.toml", "serve engine --data-dir DIR"),
    ),
    Command(
        "serve agent",
        "run one agent, a process that diagnoses incidents and votes on fixes",
        "engine.cli.agent",
        ("serve agent --data-dir DIR --id diagnosis-1",),
        "add_serve_arguments",
    ),
    Command(
        "serve actuator",
        "run the actuator, the process that executes the fixes that the agents have agreed on",
        "engine.cli.actuator",
        ("serve actuator --data-dir DIR",),
    ),
    Command(
        "serve notifier",
        "run the notifier, the only process that has the credentials of your notification channels",
        "engine.cli.notifier",
        ("serve notifier --data-dir DIR",),
    ),
    Command(
        "serve llm",
        "run the LLM worker, the only process that has the LLM API key",
        "engine.cli.llm_worker",
        ("serve llm --data-dir DIR",),
    ),
    Command(
        "serve bus",
        "run one server of the agents' message bus, for an installation on several machines",
        "engine.cli.bus",
        (
            "serve bus --data-dir DIR --private-dir OWN --name bus-1 --cluster c --listen HOST:4222 --routes HOST:6222",
        ),
    ),
    Command(
        "serve mcp",
        "run a read-only MCP server for your AI assistant, on standard input and output",
        "engine.cli.mcp",
        ("serve mcp", "serve mcp --data-dir DIR"),
        "add_serve_arguments",
    ),
    Command(
        "deploy",
        "deploy Incident Commander to AWS with the CDK, and manage the deployment",
        "infra.cli",
        (
            "deploy apply local",
            "deploy health local",
            "deploy plan dev",
            "deploy apply prod --approve 3f9c01d2ab44 --confirm prod",
            "deploy screens prod",
            "deploy screens prod --do freeze",
            "deploy rollback dev",
            "deploy pause dev",
            "deploy resume dev",
            "deploy history local --run 3",
            "deploy destroy local",
        ),
    ),
    Command(
        "lab drill",
        "inject real faults into a sample shop and measure how fast it recovers",
        "lab.cli.drill",
        (
            "lab drill kill-payments --seed 1",
            "lab drill --all --policy swarm --policy runbook --policy restart --policy off --repeat 3 --report comparison",
            "lab drill bad-deploy --agent-fault kill-primary --repeat 10",
            "lab drill kill-payments --agent-fault byzantine:conflicting_votes",
            "lab drill kill-payments --agent-fault kill-30-percent",
            "lab drill --kill-matrix",
            "lab drill --poison",
        ),
    ),
    Command(
        "lab soak",
        "run scheduled restarts, jobs and faults on your own services, and report how "
        "the agents respond",
        "lab.cli.day",
        (
            "lab soak soak.toml",
            "lab soak soak.toml --list",
            "lab soak soak.toml --only restart-nginx disk-full",
            "lab soak soak.toml --yes --json results.json",
        ),
    ),
    Command(
        "lab scorecard",
        "inject faults and harmless events into real software, and score how the agents "
        "respond to each",
        "lab.cli.scorecard",
        (
            "lab scorecard",
            "lab scorecard --list",
            "lab scorecard vps compose --json scorecard.json",
            "lab scorecard vps --scenario certificate --restart",
        ),
    ),
    Command(
        "lab replay",
        "run the agents on recorded incidents, and score their causes, plans and notifications",
        "lab.cli.replay",
        ("lab replay", "lab replay incident-7.json.xz", "lab replay --jitter 2 --runs 3"),
    ),
    Command(
        "lab record",
        "save recent telemetry as a recording that you can replay as a test",
        "engine.cli.record",
        ("lab record incident-7 --last 10m", "lab record last-drill --ledger LEDGER"),
    ),
    Command(
        "lab evaluate",
        "replay recorded telemetry through incident detection and diagnosis, and save the results",
        "lab.cli.evaluate",
        (
            "lab evaluate DIR --out results.jsonl",
            "lab evaluate DIR --out diagnosis.jsonl --onsets onsets.json",
            "lab evaluate DIR --out baseline.jsonl --method robust-floor",
        ),
    ),
    Command(
        "lab compare",
        "score the results of lab evaluate against the true causes and against baseline methods",
        "lab.cli.compare",
        (
            "lab compare DIR --own diagnosis.jsonl --with robust-floor.jsonl spans-logs.jsonl",
            "lab compare DIR --own results.jsonl --with ewma-z.jsonl --for detection",
        ),
    ),
    Command(
        "lab simulate",
        "test the agents' consensus protocol with simulated faults and attacks, and "
        "print violations and coverage",
        "lab.cli.simulate",
        (
            "lab simulate",
            "lab simulate --seeds 0..2000",
            "lab simulate --minutes 10 --agents 5",
            "lab simulate --seeds 7..8 --trace 7.trace",
            "lab simulate --model-check",
            "lab simulate --twins --rounds 3",
        ),
    ),
    Command(
        "lab bench",
        "run a benchmark and compare the results with their targets",
        "lab.cli.bench",
        (
            "lab bench loop --repeat 5 --json bench.json",
            "lab bench consensus",
            "lab bench stream",
            "lab bench detectors --json detectors.json",
            "lab bench ablation --only diagnosis --recordings DIR",
            "lab bench deploy",
        ),
    ),
    Command(
        "lab screenshots",
        "render the documentation's screenshots of the console and the 3D window",
        "lab.cli.screenshots",
        ("lab screenshots", "lab screenshots --out DIR"),
    ),
)
GROUPS = {
    "incident": "declare, act on, resolve, list and export incidents, and search runbooks",
    "change": "list, show, verify, undo and record the changes of your services",
    "maintenance": "start, end and list maintenance windows",
    "fleet": "show or change the list of monitored services",
    "policy": "show or change which fixes may run without approval",
    "notify": "check and test notifications",
    "node": "add, list and remove the other machines that are monitored",
    "access": "manage who has access: invitations, roles, devices, API clients and tokens",
    "admin": "back up, restore, upgrade, verify or uninstall an instance",
    "serve": "run one server process, for example under systemd or in a container",
    "lab": "run drills, soak tests, simulations and benchmarks",
}
"""The summary of each first word that several commands share."""
HEADINGS = {
    "Get started": ("demo", "inspect", "connect", "backtest"),
    "On call": (
        "console",
        "web",
        "window",
        "ask",
        "doctor",
        "incident",
        "change",
        "maintenance",
        "freeze",
        "unfreeze",
    ),
    "Configure": ("fleet", "policy", "notify", "node", "access"),
    "Advanced": ("admin", "serve", "deploy", "lab"),
}
FIRST_EXAMPLES = (
    "demo --drill demo",
    "inspect",
    "connect",
    "console",
    "incident list",
    "incident --help",
)


class CommandModule(Protocol):
    """The interface of a command's module."""

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        """Add the command's arguments to ``parser``."""

    def run(self, args: argparse.Namespace) -> int:
        """Run the command and return the exit code."""
        ...


def read_recording(ledger: Path, progress: Callable[[str], None]) -> object:
    """Load a ledger file for replay in a UI.

    This function is passed to the UI, which may not import ledger code itself.
    """
    return importlib.import_module("engine.incidents.replay").read_recording(ledger, progress)


def open_past(place: Path) -> object:
    """Open the incident history of the given data directory or ledger, for the console."""
    past = importlib.import_module("engine.incidents.postmortem.history")
    return past.IncidentHistory(past.ledger_at(place), for_people=True)


def answer_question(
    place: "Path | RemoteEngine", text: str, width: int
) -> Generator[str, None, object]:
    """Yield answers to a user's question for the console. Each answer replaces the previous one.

    The answers come from a data directory, a ledger or a remote engine. If an LLM wrote the answer,
    the generator returns a callback that records whether it helped.
    """
    if not isinstance(place, Path):
        yield "waiting for the engine …"
        try:
            there = importlib.import_module("engine.cli.engine_selection")
            yield there.remote_output(place, ("ask", text), width)
        except CommandError as error:
            raise ValueError(str(error)) from None
        return None
    asking = importlib.import_module("engine.incidents.ask.flow")
    loop = importlib.import_module("engine.incidents.investigations.questions")
    return (yield from asking.generate_answers(place, text, width, loop.investigate_question))


def request_investigation(place: "Path | RemoteEngine", incident: str) -> str:
    """Ask an engine to let a model investigate ``incident``, and return a message for the console."""
    try:
        command = importlib.import_module("engine.cli.investigate")
        return str(command.request_in_background(place, incident))
    except CommandError as error:
        raise ValueError(str(error)) from None


def name_sender(place: Path, service: str, name: str) -> str:
    """Make ``name``, an unknown service name seen in telemetry, an alias of ``service``.

    If ``service`` is empty, ignore the name instead. The console calls this with the instance's
    data directory, and shows the returned message.
    """
    try:
        return str(
            importlib.import_module("engine.cli.fleet").resolve_unknown_name(place, service, name)
        )
    except (CommandError, OSError) as error:
        raise ValueError(str(error)) from None


def ensure_extras(extras: Sequence[str], packages: Sequence[str], *, install: bool) -> None:
    """Make sure that the optional packages that a UI needs are installed."""
    importlib.import_module("engine.cli.extras").ensure(extras, packages, install=install)


def measure_deploy(told: Callable[[str], None]) -> object:
    """Benchmark a full deployment on the AWS emulator. This function is passed to ``lab bench``."""
    ensure_extras(("aws", "deploy"), ("boto3", "aws_cdk", "ministack"), install=True)
    from lab.bench.aws import BenchmarkStepError
    from lab.bench.aws.figures import figures

    try:
        return figures(told)
    except BenchmarkStepError as error:
        raise CommandError(str(error)) from None


class OneLineParser(argparse.ArgumentParser):
    """An argument parser that prints errors as one line."""

    def error(self, message: str) -> NoReturn:
        """Exit with the error message and a pointer to ``--help``."""
        if message.startswith("unrecognized arguments: --connect"):
            message = f"argument --connect: {NOT_FROM_AFAR}"
        self.exit(MISUSED, f"{self.prog}: {message} (see {self.prog} --help)\n")


def not_from_afar(_: str) -> NoReturn:
    """Reject ``--connect`` for a command that cannot run remotely.

    Raises:
        ArgumentTypeError: Always.
    """
    raise argparse.ArgumentTypeError(NOT_FROM_AFAR)


def examples_text(lines: tuple[str, ...]) -> str:
    """Format the examples that are shown below a help text."""
    return "\n".join(["examples:", *(f"  {NAME} {line}" for line in lines)])


def chosen_command(arguments: list[str]) -> str | None:
    """Return the first argument that is not an option, which is the command name, or None.

    This works because no global option takes a value.
    """
    return next((word for word in arguments if not word.startswith("-")), None)


class CommandParser(OneLineParser):
    """The argument parser of one command. It also accepts the old names of renamed flags."""

    renamed: Mapping[str, str] = {}
    """The current spelling of each released flag."""

    def subcommands(self) -> "Mapping[str, CommandParser]":
        """Return the parsers of the subcommands, by name."""
        for action in self._actions:
            if action.nargs == argparse.PARSER:
                return cast("Mapping[str, CommandParser]", action.choices)
        return {}

    def set_name(self, prog: str, renamed: Mapping[str, str]) -> None:
        """Set the program name shown in help and errors, here and in all subcommand parsers.

        ``renamed`` maps the old names of flags to their new names.
        """
        self.prog, self.renamed = prog, renamed
        for name, parser in self.subcommands().items():
            parser.set_name(f"{prog} {name}", renamed)

    def parse_known_args(  # pyright: ignore[reportIncompatibleMethodOverride] -- the base has overloads
        self,
        args: Iterable[str] | None = None,
        namespace: Any = None,  # noqa: ANN401 -- as in argparse
    ) -> tuple[Any, list[str]]:
        """Replace old flag names with their new names, then parse the arguments."""
        words = list(sys.argv[1:] if args is None else args)
        for at, word in enumerate(words):
            if word == "--" or word in self.subcommands():
                break
            words[at] = current_flag(word, self._option_string_actions, self.renamed)
        return super().parse_known_args(words, namespace)


def commands_of(group: str) -> dict[str, Command]:
    """Return the commands in a group such as ``node``, keyed by subcommand name such as ``add``."""
    prefix = f"{group} "
    return {it.name.removeprefix(prefix): it for it in COMMANDS if it.name.startswith(prefix)}


def find_command(words: Sequence[str]) -> Command | None:
    """Return the command that the given arguments start with, by its new or old name, or None."""
    for command in COMMANDS:
        if command.name in (" ".join(words[:1]), " ".join(words[:2])):
            return command
    if not words:
        return None
    successors = [it for it in COMMANDS if it.released[0] == words[0]]
    if words[0] in GROUPS:
        # A group has a released form only if it worked without a second word, like ``fleet``.
        wants_help = any(
            word == "-h" or (len(word) > 2 and "--help".startswith(word)) for word in words[1:2]
        )
        if wants_help or all(len(it.released) > 1 for it in successors):
            return None
    if not successors:
        return None
    summary = f"use the current commands instead: {', '.join(it.name for it in successors)}"
    return Command(
        words[0], summary, successors[0].module, tuple(it.examples[0] for it in successors)
    )


def command_parser(command: Command) -> tuple[CommandParser, tuple[str, ...]]:
    """Import the command's module and build its parser.

    Returns:
        The parser, and the words that select the command in it if the module has subcommands.
    """
    module = importlib.import_module(command.module)
    parser = CommandParser()
    getattr(module, command.add_arguments)(parser)
    with suppress(argparse.ArgumentError):  # The command has its own --connect.
        parser.add_argument("--connect", type=not_from_afar, help=argparse.SUPPRESS)
    parser.set_defaults(
        command=command.released[0],
        run=cast(CommandModule, module).run,
        read_recording=read_recording,
        open_past=open_past,
        answer_question=answer_question,
        request_investigation=request_investigation,
        name_sender=name_sender,
        ensure=ensure_extras,
        make_deployer=make_deployer,
        make_drills=make_drills,
        measure_deploy=measure_deploy,
    )
    path = command.released[1:] if parser.subcommands() else ()
    shown = parser.subcommands()[path[0]] if path else parser
    shown.set_name(f"{NAME} {command.name}", renamed_flags(command.released[0]))
    parser.prog = shown.prog
    shown.description = _sentence(command.summary)
    shown.epilog = examples_text(command.examples)
    shown.formatter_class = argparse.RawDescriptionHelpFormatter
    return parser, path


def _sentence(summary: str) -> str:
    return f"{summary[0].upper()}{summary[1:]}."


def _command_list(heading: str, summaries: Mapping[str, str], width: int) -> str:
    return "\n".join(
        [f"{heading}:", *(f"  {name:{width}}  {it}" for name, it in summaries.items())]
    )


def _group_parser(group: str) -> OneLineParser:
    """Build the parser for a command group such as ``node``.

    It only prints the group's help, or an error about a missing or unknown subcommand.
    """
    commands = commands_of(group)
    summaries = {name: it.summary for name, it in commands.items()}
    listing = _command_list("commands", summaries, max(map(len, commands)))
    parser = OneLineParser(
        prog=f"{NAME} {group}",
        usage="%(prog)s COMMAND ...",
        description=f"{_sentence(GROUPS[group])}\n\n{listing}",
        epilog=examples_text(tuple(it.examples[0] for it in commands.values())),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "verb", metavar="|".join(commands), choices=list(commands), help=argparse.SUPPRESS
    )
    return parser


class ProgramParser(OneLineParser):
    """The top-level parser. It parses the global options and passes the rest to the command's parser."""

    def parse_known_args(  # pyright: ignore[reportIncompatibleMethodOverride] -- the base has overloads
        self,
        args: Iterable[str] | None = None,
        namespace: Any = None,  # noqa: ANN401 -- as in argparse
    ) -> tuple[Any, list[str]]:
        """Parse a whole command line."""
        options, words = _split_at_command(list(sys.argv[1:] if args is None else args))
        namespace, unknown = super().parse_known_args(
            [it for it in options if it != "--"], namespace
        )
        if not words:
            self.error("the following arguments are required: COMMAND")
        command = find_command(words)
        if command is None:
            if words[0] in GROUPS:
                _group_parser(words[0]).parse_args(words[1:2])  # Exits with help or an error.
            known = ", ".join(name for names in HEADINGS.values() for name in names)
            self.error(f"argument COMMAND: invalid choice: {words[0]!r} (choose from {known})")
        parser, path = command_parser(command)
        rest = words[len(command.name.split()) :]
        namespace = parser.parse_args([*path, *rest], namespace)
        # Read-only commands forward these to a remote engine, which may run an older release.
        namespace.arguments = [
            *options,
            *command.released,
            *released_flags(command.released[0], rest),
        ]
        return namespace, unknown


def _split_at_command(arguments: list[str]) -> tuple[list[str], list[str]]:
    """Split the arguments into the global options and the rest, which starts with the command name."""
    chosen = chosen_command(arguments)
    at = len(arguments) if chosen is None else arguments.index(chosen)
    return arguments[:at], arguments[at:]


def make_parser(chosen: str | None) -> argparse.ArgumentParser:
    """Build the top-level parser. ``chosen`` is unused: parsing imports the command's module."""
    del chosen
    summaries = {it.name: it.summary for it in COMMANDS} | GROUPS
    width = max(len(name) for names in HEADINGS.values() for name in names)
    lists = (
        _command_list(
            heading, {name: summaries[name] for name in names if name in summaries}, width
        )
        for heading, names in HEADINGS.items()
    )
    about = "Incident Commander monitors your services, finds the cause of an outage and fixes it."
    parser = ProgramParser(
        prog=NAME,
        usage="%(prog)s [-h] [--version] [--traceback] COMMAND ...",
        description="\n\n".join((about, *lists)),
        epilog=examples_text(FIRST_EXAMPLES),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"incident-commander {VERSION}")
    parser.add_argument(
        "--traceback", action="store_true", help="print the stack trace of an internal error"
    )
    return parser


def first_words() -> set[str]:
    """Return the first word of every command name, including the names used in earlier releases."""
    return {word for it in COMMANDS for word in (it.name.split()[0], it.released[0])}


def make_deployer() -> "Deployer":
    """Create the object with which the engine runs AWS deployments that operators request."""
    from infra.deploy.deployer import LocalDeployer

    return LocalDeployer()


def make_drills(paths: "DataPaths") -> "DrillController":
    """Create the object with which the engine starts fault-injection drills that operators request."""
    from chaos.drill.engine_drills import DrillLauncher

    return DrillLauncher(paths)


def complain(chosen: str | None, message: str) -> None:
    """Print an error as one line on stderr, prefixed with the name of the command that failed.

    Control characters are removed, since the message may quote untrusted text.
    """
    name = f"{NAME} {chosen}" if chosen else NAME
    letters = (it if it.isprintable() else " " for it in mask_url_passwords(message))
    print(f"{name}: {' '.join(''.join(letters).split())}", file=sys.stderr)


def internal_error_line(error: BaseException) -> str:
    """Describe an internal error in one line, with its type, message and source location."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]  # Report the task that failed first.
    frames = traceback.extract_tb(error.__traceback__)
    place = f" at {Path(frames[-1].filename).name}:{frames[-1].lineno}" if frames else ""
    what = f"{type(error).__name__}: {error}".removesuffix(": ")
    return f"internal error: {what}{place} (for the stack trace, run {NAME} --traceback COMMAND)"


def main(arguments: list[str]) -> int:
    """Run the command that ``arguments`` name and return its exit code."""
    command = find_command(_split_at_command(arguments)[1])
    chosen, released = (command.name, command.released[0]) if command else (None, None)
    why_not = platform_error(sys.platform, sys.version_info[:2], released)
    if why_not and chosen != "doctor":
        complain(chosen, why_not)
        return FAILED
    if released == "engine" and "--config" in arguments:
        # On an overloaded host, importing the engine at normal priority takes minutes.
        importlib.import_module("engine.core.process.priority").raise_priority()
    try:
        args = make_parser(chosen).parse_args(arguments)
        code = int(args.run(args))
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # Python flushes stdout again at exit, so redirect it to /dev/null.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return PIPE_CLOSED
    except CommandError as error:
        complain(chosen, str(error))
        return error.exit_code
    except ModuleNotFoundError as error:
        if why_not := platform_error(sys.platform, sys.version_info[:2], "engine"):
            complain(chosen, f"{error.name} is missing: {why_not}")
            return FAILED
        mend = "run make venv, then use .venv/bin/python"
        if INSTALLED:
            mend = str(importlib.import_module("engine.cli.extras").install_command())
        complain(chosen, f"{error.name} is not installed: {mend}")
        return FAILED
    except Exception as error:  # The last-resort handler of the whole program.
        if isinstance(error, OSError) and str(error):
            complain(chosen, str(error))
            return FAILED
        # An internal error. Report it in one line.
        if "--traceback" in arguments:
            raise
        complain(chosen, internal_error_line(error))
        return FAILED
    return code


if __name__ == "__main__":
    use_utf8_output()
    sys.exit(main(sys.argv[1:]))
