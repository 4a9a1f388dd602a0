"""Observers send requests, open connections and run programs only through ``engine/observe/host/local.py``.

The import contract ``active`` forbids whole modules. This test covers the libraries that observers
also import for other reasons, such as ``asyncio``.
"""

import ast
import re
import tomllib
from pathlib import Path

import pytest

from engine.observe.host.effects import ActiveTest

REPOSITORY = Path(__file__).resolve().parents[2]
ACTIVE = re.compile(
    r"socket\.(socket|create_connection|getaddrinfo|gethostby\w+)|aiohttp\.(ClientSession|request)"
    r"|asyncio\.(open_connection|create_subprocess_\w+)|urllib\.request\.(urlopen|build_opener)"
    r"|os\.(system|popen|fork|exec\w+|\w*spawn\w*)|engine\.observe\.host\.(as_user\.run_as|http_exchange\.exchange)"
    r"|engine\.core\.net\.http_session\.http_session"
)
EXEMPT = {
    "engine/observe/telemetry/log_commands.py": "It follows a log with the service manager's own tool.",
    "engine/observe/telemetry/shop_counters.py": "It scrapes the bundled demo shop.",
}
MANAGERS = "engine/integrations/"
CLIENTS = {
    *(
        f"{MANAGERS}{it}.py"
        for it in ("docker/client", "kubernetes/watch/api", "supervisord/client")
    ),
    *(f"engine/observe/platforms/{it}.py" for it in ("event_stream", "tool_query")),
}
"""The service managers' clients, besides those that the contract lists."""
CHANGING_MODULE = re.compile(
    r"engine\.(remediation\.(actions|restore|actuator\.\w+_executor|resources\.(parameter_handles|reader))"
    r"|integrations\.docker\.(dependents|releases|stops|swap|writable_layer)"
    r"|integrations\.\w+\.(change|drain|api|recreate|leftovers|(changes\.)?restorer))\b"
)
CHANGING_CALL = re.compile(
    r"engine\.(remediation|observe\.platforms|integrations)\.[\w.]+\.(change|change_module|run_change_command)"
)
CLIENT_CALL = re.compile(
    r".*\.(call_supervisord|call_pm2|query_\w+|tool_stdout|tools\.run|HOST\.run)"
)
CHANGING_WORD = re.compile(
    r"(try-|reload-or-)?(re)?(start|stop|reload|signal|delete)(All)?(Process\w*|Config)?"
    r"|kill|rm|apply|patch|scale|rollout|up|down|(un)?pause|(un)?mask|(en|dis)able|daemon-reload"
)


def calls(source):
    nodes, names = list(ast.walk(ast.parse(source))), {}
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            names |= {it.asname or it.name: prefix + it.name for it in node.names}
    called = (ast.unparse(it.func).partition(".") for it in nodes if isinstance(it, ast.Call))
    return [names.get(first, first) + dot + rest for first, dot, rest in called]


def active_calls(source):
    return list(filter(ACTIVE.fullmatch, calls(source)))


def changes_in(source):
    """Return the imports, the calls and the arguments of clients that can change a service."""
    nodes, called = list(ast.walk(ast.parse(source))), calls(source)
    imported = [
        f"{node.module}.{it.name}" if isinstance(node, ast.ImportFrom) else it.name
        for node in nodes
        if isinstance(node, ast.Import | ast.ImportFrom)
        for it in node.names
    ]
    found = [*filter(CHANGING_MODULE.match, imported), *filter(CHANGING_CALL.fullmatch, called)]
    if any(map(CLIENT_CALL.fullmatch, called)):
        lists = [it.args for it in nodes if isinstance(it, ast.Call)]
        lists += [it.elts for it in nodes if isinstance(it, ast.Tuple | ast.List)]
        words = (str(it.value) for items in lists for it in items if isinstance(it, ast.Constant))
        found += filter(CHANGING_WORD.fullmatch, words)
    return found


def observer_sources():
    settings = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["importlinter"]
    contract = next(it for it in settings["contracts"] if it["id"] == "active")
    roots = [REPOSITORY / it.replace(".", "/") for it in contract["source_modules"]]
    files = [it for root in roots for it in list(root.rglob("*.py")) or [root.with_suffix(".py")]]
    return {str(it.relative_to(REPOSITORY)): it.read_text() for it in files}


def test_no_observer_runs_an_active_test_itself():
    found = {name for name, source in observer_sources().items() if active_calls(source)}
    assert found == EXEMPT.keys() | CLIENTS


def test_only_the_modules_of_fixes_can_change_a_service():
    found = {
        name: changes
        for name, source in observer_sources().items()
        if not CHANGING_MODULE.match(name.replace("/", ".")) and (changes := changes_in(source))
    }
    assert found == {
        # These are the names of events, of a permission and of a field.
        f"{MANAGERS}docker/read.py": ["start", "stop", "pause", "unpause"],
        f"{MANAGERS}kubernetes/find.py": ["patch"],
        f"{MANAGERS}supervisord/read.py": ["start"],
        # This is a command that a walk only suggests.
        f"{MANAGERS}docker/walk.py": ["unpause"],
        # This module also passes an executor's action to its orchestrator.
        "engine/remediation/resources/sources.py": [
            "engine.observe.platforms.registry.change_module"
        ],
    }


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("from engine.integrations.systemd import change", True),
        ("from engine.remediation.resources import sources; sources.change(a, b, c)", True),
        ("from a import tools; argv = ('systemctl', 'restart', unit); tools.run(argv)", True),
        ("from a import call_supervisord; call_supervisord(it, 'stopProcess', name)", True),
        ("from a import call_supervisord; call_supervisord(it, 'getAllProcessInfo')", False),
    ],
)
def test_a_change_is_recognised(source, is_found):
    assert bool(changes_in(source)) is is_found


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("import socket as s; s.create_connection(a)", True),
        ("from aiohttp import ClientSession; ClientSession()", True),
        ("from engine.observe.host import as_user; as_user.run_as(None, argv, 1)", True),
        ("import socket\ndef read(link: socket.socket): socket.inet_ntoa(b)", False),
    ],
)
def test_a_call_is_recognised_under_any_import(source, is_found):
    assert bool(active_calls(source)) is is_found


def test_the_manual_lists_each_active_test_with_its_effect():
    page = (REPOSITORY / "docs/reference/active-tests.md").read_text()
    rows = [
        f"| {it.description} | {it.effect} |" for kind in ActiveTest.__subclasses__() for it in kind
    ]
    assert [it for it in rows if it not in page] == []
