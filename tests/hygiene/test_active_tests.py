"""Observers send requests, open connections and run programs only through ``engine/host/local.py``.

The import contract ``active`` forbids whole modules. This test covers the libraries that observers
also import for other reasons, such as ``asyncio``.
"""

import ast
import re
import tomllib
from pathlib import Path

import pytest

from engine.host.effects import ActiveTest

REPOSITORY = Path(__file__).resolve().parents[2]
ACTIVE = re.compile(
    r"socket\.(socket|create_connection|getaddrinfo|gethostby\w+)|aiohttp\.(ClientSession|request)"
    r"|asyncio\.(open_connection|create_subprocess_\w+)|urllib\.request\.(urlopen|build_opener)"
    r"|os\.(system|popen|fork|exec\w+|\w*spawn\w*)|engine\.host\.(as_user\.run_as|http_exchange\.exchange)"
)
EXEMPT = {
    "engine/telemetry/log_commands.py": "It follows a log with the service manager's own tool.",
    "engine/telemetry/shop_counters.py": "It scrapes the bundled demo shop.",
}


def active_calls(source):
    nodes, names = list(ast.walk(ast.parse(source))), {}
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            names |= {it.asname or it.name: prefix + it.name for it in node.names}
    called = (ast.unparse(it.func).partition(".") for it in nodes if isinstance(it, ast.Call))
    full = (names.get(first, first) + dot + rest for first, dot, rest in called)
    return list(filter(ACTIVE.fullmatch, full))


def test_no_observer_runs_an_active_test_itself():
    settings = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["importlinter"]
    contract = next(it for it in settings["contracts"] if it["id"] == "active")
    roots = [REPOSITORY / it.replace(".", "/") for it in contract["source_modules"]]
    files = [it for root in roots for it in list(root.rglob("*.py")) or [root.with_suffix(".py")]]

    found = {str(it.relative_to(REPOSITORY)) for it in files if active_calls(it.read_text())}

    assert found == EXEMPT.keys()


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("import socket as s; s.create_connection(a)", True),
        ("from aiohttp import ClientSession; ClientSession()", True),
        ("from engine.host import as_user; as_user.run_as(None, argv, 1)", True),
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
