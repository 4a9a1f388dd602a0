"""The table of all commands, with their groups and examples. It imports none of them."""

from typing import NamedTuple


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


COMMANDS = (
    Command(
        "demo",
        "start a sample shop, the agents that monitor it, and the console",
        "chaos.cli.demo",
        (
            "demo --tour",
            "demo --no-drill",
            "demo --plain",
            "demo --aws",
            "demo --tour --window",
            "demo --drill database-lock --dry-run",
        ),
    ),
    Command(
        "inspect",
        "check this machine or an AWS account once, and list what is wrong or at risk",
        "engine.cli.inspect.command",
        (
            "inspect",
            "inspect shop.example.com",
            "inspect --aws --profile prod --region eu-west-1",
            "inspect --ignore host.clock",
            "inspect --record wrong-cause.json.xz",
            "inspect --replay wrong-cause.json.xz",
            "inspect --json    # exit code: 0 healthy, 1 warning, 2 critical, 3 not all checks ran",
        ),
    ),
    Command(
        "connect",
        "discover the services on this machine or on AWS, write a settings file and start monitoring",
        "engine.cli.connect.command",
        (
            "connect",
            "connect --yes --no-start",
            "connect shop.toml --only docker --only systemd",
            "connect --mode ask",
            "connect --aws --tag env=prod",
            "connect --install",
            "connect --print-permissions",
        ),
    ),
    Command(
        "backtest",
        "replay your Prometheus history and report the incidents and fixes that would have been found",
        "engine.cli.backtest.command",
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
        "engine.cli.doctor.command",
        ("doctor", "doctor --config prod.toml", "doctor --data-dir DIR"),
    ),
    Command(
        "incident list",
        "list open and past incidents, newest first",
        "engine.cli.incident.history",
        ("incident list", "incident list --service payments --kind crash --since 90d timeout"),
    ),
    Command(
        "incident show",
        "show the summary and timeline of one incident",
        "engine.cli.incident.history",
        ("incident show", "incident show 7"),
    ),
    Command(
        "incident explain",
        "show the candidates for an incident's cause, what was ruled out, the waits and each vote",
        "engine.cli.incident.explain",
        ("incident explain", "incident explain 7 --json"),
    ),
    Command(
        "incident investigate",
        "let a language model look for the cause of an incident with tools that only read",
        "engine.cli.incident.investigate",
        (
            "incident investigate",
            "incident investigate 7 --fallback-model",
            "incident investigate 7 --background",
        ),
    ),
    Command(
        "incident declare",
        "open an incident that the agents have not detected",
        "engine.cli.incident.control",
        (
            "incident declare 'Checkout shows wrong totals'",
            "incident declare 'Emails are late' --service worker --severity 3",
        ),
        "add_declare_arguments",
    ),
    Command(
        "incident severity",
        "set the severity of an open incident",
        "engine.cli.incident.control",
        ("incident severity 7 1",),
        "add_severity_arguments",
    ),
    Command(
        "incident note",
        "send a note to the responders of an open incident",
        "engine.cli.incident.control",
        ("incident note 7 'I am restoring the backup'",),
        "add_note_arguments",
    ),
    Command(
        "incident act",
        "run a permitted action on a service, such as a restart, after the agents check it",
        "engine.cli.incident.action",
        (
            "incident act payments",
            "incident act payments restart    # 0 done and healthy, 4 otherwise, 1 error",
        ),
    ),
    Command(
        "incident resolve",
        "close an open incident as resolved",
        "engine.cli.incident.control",
        ("incident resolve 7 --note 'Restored the backup'",),
        "add_resolve_arguments",
    ),
    Command(
        "incident false-alarm",
        "close an open incident as a false alarm",
        "engine.cli.incident.control",
        ("incident false-alarm 7",),
        "add_false_alarm_arguments",
    ),
    Command(
        "incident export",
        "write the postmortem of one incident",
        "engine.cli.incident.history",
        (
            "incident export 7 --format html --out postmortem.html",
            "incident export 7 --template ours.md --certificates proofs",
        ),
    ),
    Command(
        "incident export-recording",
        "write a redacted recording of an incident, from which its diagnosis can be replayed",
        "engine.cli.incident.recording",
        ("incident export-recording", "incident export-recording 7 --out wrong-cause.json.xz"),
    ),
    Command(
        "incident report",
        "compare the fixes that Incident Commander ran or proposed with what people did",
        "engine.cli.incident.report",
        (
            "incident report",
            "incident report --week",
            "incident report --since 2026-05-01 --format md",
        ),
    ),
    Command(
        "incident runbook",
        "search your runbooks and the fixes of similar past incidents",
        "engine.cli.incident.runbook",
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
        "engine.cli.change.history",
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
        "engine.cli.change.history",
        ("change show 3fa1b2c4",),
        "add_show_arguments",
    ),
    Command(
        "change verify",
        "wait for the verdict on a deployment, and return it as the exit code",
        "engine.cli.change.verify",
        (
            "change verify shop    # 0 healthy, 3 unhealthy, 4 inconclusive, 5 no change, 1 error",
            "change verify shop --rollback",
            "change verify shop --since 10m --timeout 10m",
        ),
    ),
    Command(
        "change undo",
        "have a change undone, under the usual policy and quorum",
        "engine.cli.change.undo",
        ("change undo 3fa1b2c4    # 0 undone, 4 not undone, 1 error",),
    ),
    Command(
        "change record",
        "record a change that cannot be observed, such as a feature flag",
        "engine.cli.change.record",
        ("change record shop new-checkout --description 'on for half of the users'",),
    ),
    Command(
        "maintenance start",
        "stop fixes and pages for some services for a limited time; monitoring continues",
        "engine.cli.maintenance.start",
        ("maintenance start payments", "maintenance start payments --for 1h --reason 'new disks'"),
        "add_start_arguments",
    ),
    Command(
        "maintenance end",
        "end maintenance windows early",
        "engine.cli.maintenance.end",
        ("maintenance end payments", "maintenance end"),
    ),
    Command(
        "maintenance list",
        "list the active maintenance windows",
        "engine.cli.maintenance.start",
        ("maintenance list",),
        "add_list_arguments",
    ),
    Command(
        "status",
        "show the health of every site, service and external dependency, and the open incidents",
        "engine.cli.status.command",
        (
            "status",
            "status --connect shop",
            "status --json    # exit code: 0 healthy, 1 warning, 2 critical, 3 unknown",
        ),
    ),
    Command(
        "mute",
        "silence a site, a service or a warning, or list the mutes and known problems",
        "engine.cli.mute",
        ("mute", "mute payments", "mute shop.example --for 2h --reason 'moving the site'"),
    ),
    Command(
        "unmute",
        "end a mute, or treat a known problem as a new failure",
        "engine.cli.mute",
        ("unmute payments",),
        "add_unmute_arguments",
    ),
    Command(
        "accept",
        "accept a redesigned page or a slower route as the new normal",
        "engine.cli.mute",
        ("accept shop.example", "accept payments"),
        "add_accept_arguments",
    ),
    Command(
        "freeze",
        "stop all automatic fixes immediately; this works even if the agents are down",
        "engine.cli.freeze.command",
        ("freeze",),
    ),
    Command(
        "unfreeze",
        "allow automatic fixes again after the freeze command",
        "engine.cli.freeze.command",
        ("unfreeze",),
    ),
    Command(
        "fleet show",
        "list the monitored services",
        "engine.cli.fleet.command",
        ("fleet show",),
        "add_show_arguments",
    ),
    Command(
        "fleet set",
        "apply the list of services in a settings file to the running instance",
        "engine.cli.fleet.command",
        ("fleet set prod.toml",),
        "add_set_arguments",
    ),
    Command(
        "fleet alias",
        "add another name that a service has in traces and metrics",
        "engine.cli.fleet.command",
        ("fleet alias orders bookings-api",),
        "add_alias_arguments",
    ),
    Command(
        "fleet ignore",
        "ignore a service name in the telemetry, so that it is no longer reported as unknown",
        "engine.cli.fleet.command",
        ("fleet ignore kube-proxy",),
        "add_ignore_arguments",
    ),
    Command(
        "fleet call",
        "declare that one service calls another, which helps to find the root cause of a failure",
        "engine.cli.fleet.command",
        ("fleet call front reports",),
        "add_call_arguments",
    ),
    Command(
        "fleet diff",
        "show how the instances of a service differ in release, variables, files and packages",
        "engine.cli.fleet.diff",
        ("fleet diff shop", "fleet diff shop@app1 --json"),
    ),
    Command(
        "policy show",
        "show the active policy: which fixes run automatically and which require approval",
        "engine.cli.policy.command",
        ("policy show",),
        "add_show_arguments",
    ),
    Command(
        "policy set",
        "apply a new policy (which fixes may run without approval) from a file",
        "engine.cli.policy.command",
        ("policy set careful.toml", "policy set careful.toml --timeout 30"),
        "add_set_arguments",
    ),
    Command(
        "policy trust",
        "show or set whether a service's fixes are only reported (observe), need "
        "approval (ask) or run automatically (auto)",
        "engine.cli.policy.trust",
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
        "engine.cli.node.command",
        ("node add db1 --listen 192.168.1.5:8700",),
    ),
    Command(
        "node list",
        "list the monitored machines (nodes) with their last contact, version, freeze "
        "state and services",
        "engine.cli.node.command",
        ("node list", "node list --json"),
    ),
    Command(
        "node move",
        "record that a service now runs on another machine",
        "engine.cli.node.command",
        ("node move postgres db2",),
    ),
    Command(
        "node permit",
        "allow a machine to restart one of its services on its own while it is "
        "disconnected from the agents",
        "engine.cli.node.command",
        ("node permit postgres --times 2 --period 1h",),
    ),
    Command(
        "node spread",
        "distribute the agents over all machines, for fault tolerance; each moved agent "
        "gets a new key",
        "engine.cli.node.command",
        ("node spread",),
    ),
    Command(
        "node remove",
        "remove a machine from the installation and stop monitoring its services",
        "engine.cli.node.command",
        ("node remove db1",),
    ),
    Command(
        "node token",
        "create, list and revoke reusable tokens with which machines join as nodes",
        "engine.cli.node.command",
        ("node token create --expires 7d", "node token list"),
    ),
    Command(
        "node bus",
        "list the servers of the agents' message bus, or allow a machine to run one",
        "engine.cli.node.command",
        ("node bus", "node bus db1"),
    ),
    Command(
        "node join",
        "join this machine to an existing installation as a node, so that its services "
        "are monitored",
        "engine.cli.node.join",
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
        "engine.cli.node.leave",
        ("node leave",),
    ),
    Command(
        "access invite",
        "print a one-time invitation that gives a person access from their own machine",
        "engine.cli.access.command",
        ("access invite ana", "access invite ana --role admin --listen 192.168.1.5:8700"),
    ),
    Command(
        "access accept",
        "accept an invitation to a remote installation: create your key on this machine "
        "and register it",
        "engine.cli.access.command",
        ("access accept INVITATION",),
    ),
    Command(
        "access enrol",
        "register yourself as the first operator (user) of a deployment that has none",
        "engine.cli.access.command",
        ("access enrol",),
    ),
    Command(
        "access add-device",
        "enrol your phone or another browser with a QR code, so that it can approve fixes",
        "engine.cli.access.add_device",
        ("access add-device", "access add-device ana-tablet"),
    ),
    Command(
        "access authorize",
        "create a key with which a program, such as an AI assistant, may propose actions",
        "engine.cli.access.authorize_client",
        ("access authorize assistant", "access authorize assistant --key-file assistant.key"),
    ),
    Command(
        "access list",
        "list the people who have access with their roles and devices, the API clients and the "
        "open invitations",
        "engine.cli.access.command",
        ("access list",),
    ),
    Command(
        "access revoke",
        "revoke a device, an API client, or a person's access or invitation, and void the "
        "invitations and join tokens that this person issued",
        "engine.cli.access.command",
        ("access revoke ana", "access revoke ana-phone"),
    ),
    Command(
        "access forget",
        "delete your key for a remote installation from this machine",
        "engine.cli.access.command",
        ("access forget prod",),
    ),
    Command(
        "access token",
        "issue, list and revoke expiring tokens for the console and other clients",
        "engine.cli.access.token",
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
        "engine.cli.admin.backup",
        ("admin backup prod.backup", "admin backup --data-dir DIR /mnt/backups/prod.backup"),
    ),
    Command(
        "admin restore",
        "restore a backup into a new data directory",
        "engine.cli.admin.restore",
        ("admin restore prod.backup NEW_DIR",),
    ),
    Command(
        "admin upgrade",
        "upgrade an instance from an older release to the newest data format",
        "engine.cli.admin.upgrade",
        ("admin upgrade", "admin upgrade DIR", "admin upgrade --connect ENGINE"),
    ),
    Command(
        "admin verify",
        "verify the signatures in a ledger (the audit log) or in a certificate (a signed "
        "decision) offline, using only public keys",
        "engine.cli.admin.verify",
        ("admin verify LEDGER", "admin verify --trust KEYS LEDGER"),
    ),
    Command(
        "admin replace-agent",
        "replace a faulty or compromised agent with a new process that has a new key",
        "engine.cli.serve.agent",
        ("admin replace-agent diagnosis-1",),
        "add_replace_arguments",
    ),
    Command(
        "admin uninstall",
        "remove the service that connect --install installed, and list the files that remain",
        "engine.cli.admin.uninstall",
        ("admin uninstall", "admin uninstall shop.toml"),
    ),
    Command(
        "admin llm-usage",
        "show the LLM costs, and the savings from trying a cheaper model first",
        "engine.cli.admin.llm_usage",
        ("admin llm-usage", "admin llm-usage --days 7", "admin llm-usage --what-if"),
    ),
    Command(
        "admin llm-eval",
        "measure how often your language model finds the known causes of recorded incidents",
        "engine.cli.admin.llm_eval",
        (
            "admin llm-eval --llm models.toml",
            "admin llm-eval --list",
            "admin llm-eval --llm prod.toml --cases ours.toml --repeat 3 --json",
        ),
    ),
    Command(
        "admin mcp",
        "query the external MCP servers that your settings list",
        "engine.cli.admin.mcp",
        ("admin mcp tools --config prod.toml", "admin mcp ask 7"),
        "add_client_arguments",
    ),
    Command(
        "serve engine",
        "run the central server (the engine) with its agents, without a UI",
        "engine.cli.serve.engine",
        ("serve engine --config prod.toml", "serve engine --data-dir DIR"),
    ),
    Command(
        "serve agent",
        "run one agent, a process that diagnoses incidents and votes on fixes",
        "engine.cli.serve.agent",
        ("serve agent --data-dir DIR --id diagnosis-1",),
        "add_serve_arguments",
    ),
    Command(
        "serve actuator",
        "run the actuator, the process that executes the fixes that the agents have agreed on",
        "engine.cli.serve.actuator",
        ("serve actuator --data-dir DIR",),
    ),
    Command(
        "serve notifier",
        "run the notifier, the only process that has the credentials of your notification channels",
        "engine.cli.serve.notifier",
        ("serve notifier --data-dir DIR",),
    ),
    Command(
        "serve llm",
        "run the LLM worker, the only process that has the LLM API key",
        "engine.cli.serve.llm_worker",
        ("serve llm --data-dir DIR",),
    ),
    Command(
        "serve bus",
        "run one server of the agents' message bus, for an installation on several machines",
        "engine.cli.serve.bus",
        (
            "serve bus --data-dir DIR --private-dir OWN --name bus-1 --cluster c --listen HOST:4222 --routes HOST:6222",
        ),
    ),
    Command(
        "serve mcp",
        "run a read-only MCP server for your AI assistant, on standard input and output",
        "engine.cli.admin.mcp",
        ("serve mcp", "serve mcp --data-dir DIR"),
        "add_serve_arguments",
    ),
    Command(
        "deploy",
        "deploy Incident Commander to AWS with the CDK, and manage the deployment",
        "infra.cli",
        (
            "deploy apply small --email oncall@example.com --vpc vpc-0a1b2c3d",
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
        "lab.cli.soak",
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
        "lab aws",
        "break a sample AWS account in the emulator, and score how each outage is explained and fixed",
        "lab.cli.aws_scorecard",
        ("lab aws --list", "lab aws ecs-bad-release", "lab aws rds-lock --database-account"),
    ),
    Command(
        "lab exercises",
        "score `inspect` on broken servers that follow public troubleshooting exercises",
        "lab.cli.exercises",
        ("lab exercises",),
    ),
    Command(
        "lab faults",
        "break a reference fleet in generated ways, and score whether `inspect` finds each cause",
        "lab.cli.faults",
        ("lab faults apps", "lab faults messy --seed 7 --count 25 --json faults.json"),
    ),
    Command(
        "lab prevention",
        "run slow faults on reference fleets, and count those that are fixed before they fail",
        "lab.cli.prevention",
        ("lab prevention", "lab prevention messy --only product"),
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
        "status",
        "console",
        "web",
        "window",
        "ask",
        "doctor",
        "incident",
        "change",
        "maintenance",
        "mute",
        "unmute",
        "accept",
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
