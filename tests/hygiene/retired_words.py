"""``python -m tests.hygiene.retired_words`` lists the retired words in the source, the docs and the assets.

In docstrings and docs, text in backticks, quotes, code blocks and block quotes is exempt, because it cites
frozen spellings. Methods, fields and parameters are exempt, because released ones keep their names.

In string literals and in other files that people read, single words, paths and dotted names are exempt,
because they are keys, stored values or file names. ``FROZEN`` lists the remaining exceptions.
"""

import ast
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import main

ROOT = Path(__file__).resolve().parents[2]
SOURCE = ("engine/", "controlroom/", "chaos/", "infra/", "lab/", "main.py", "incident_commander.py")
EXEMPT = ("engine/migrations/", "lab/fleets/", "assets/incidents/", "tests/")
"""Old names, other programs' files, recorded incidents and test data."""
READ_BY_PEOPLE = (
    *(".css", ".html", ".js", ".md", ".qml", ".tcss", ".toml", ".tpl", ".yaml", ".yml"),
    *("Dockerfile", "Makefile", "NOTES.txt", "values.schema.json"),
)
"""The endings of the paths of other files whose text or comments people read."""
FROZEN = {
    "charts/incident-commander/templates/_settings.tpl": ('"doors" }}doors{{',),
    "engine/reports/assistant/ask/concepts.py": ("thaw thawed", "mend mended"),
    "engine/reports/backtest/settings_text.py": ('name = "hindsight"',),
    "engine/reports/incidents/views/timelines.py": ("council: {} more",),
    "engine/server/telemetry/live_telemetry.py": ("door {}",),
    "engine/observe/telemetry/adapters/listener.py": ("door {}",),
    "infra/deploy/stack_status.py": ("create it anew",),
    "infra/stacks/tunnel.py": ("main.py deploy screens",),  # A new description replaces the policy.
    "lab/bench/repairable_shop.py": ("nothing within reach mends it",),
    "lab/simulator/fault_simulation.py": ("thaw {}",),
    "lab/soak/scoring.py": ("left in peace", "alarm in vain", "not mended"),
    "pyproject.toml": ('name = "incident-council"',),
}
"""By file, the texts that must keep a retired word because they are stored, signed, parsed or typed by users."""
RETIRED = re.compile(
    r"\b(?:tellers?|scribes?|mend(?:s|ed|ing)?|anew|in vain|a yes(?![/-])|habits?|doors?|hindsight|councils?"
    r"|thaw(?:s|ed)?|rotas?|dockets?|look(?:s|ed|ing)? after|traitors?|ailing"
    r"|(?:for|on) your word|run folders?|health questions?|left in peace|cries out|outcr(?:y|ies)"
    r"|strangeness|standouts?|hand(?:s|ed) (?:it |over )?to people|nobody is (?:told|woken)"
    r"|is no place)\b",
    re.IGNORECASE,
)
_CITED = re.compile(
    r"(?ms)^ +\w+(?=: )|^ *```.*?^ *```|``.+?``|`[^`]+`|\"[^\"\n]+\"|“[^”]+”|^>[^\n]*|\]\([^)]*\)"
)
_STORED_NAME = re.compile(r"[\w{}-]*(?:[./][\w{}-]+)+/?|[\w-]+/")
_MAIN_CALL = re.compile(r"(?<![\w./-])(?<!python )(?<!python3 )main\.py (?:--)?[a-z]+\b")
"""Matches ``main.py`` with an argument. An installed copy has no such command, so messages use ``COMMAND``."""
_WORD_BOUNDARY = re.compile(r"(?<=[a-z])(?=[A-Z])|[_/.]")
_LIMIT_PREFIX = re.compile(r"_?(?:MOST|LEAST)_")


def in_text(text: str) -> list[str]:
    """Return the retired words that ``text`` uses outside citations."""
    return RETIRED.findall(" ".join(_CITED.sub(" ", text).split()))


def in_message(text: str, frozen: Iterable[str] = ()) -> list[str]:
    """Return the retired words and calls of ``main.py`` in ``text``, outside the ``frozen`` texts."""
    text = " ".join(text.split())
    for it in frozen:
        text = text.replace(it, "…")
    if " " not in text:
        return []
    calls = [it for it in _MAIN_CALL.findall(text) if _is_argument(it.split()[1])]
    return calls + RETIRED.findall(_STORED_NAME.sub("…", text))


def _is_argument(word: str) -> bool:
    return word.startswith("--") or any(it.name.split()[0] == word for it in main.COMMANDS)


def in_name(name: str) -> list[str]:
    """Return the retired words in an identifier or a path."""
    return _LIMIT_PREFIX.findall(name[:7]) + RETIRED.findall(_WORD_BOUNDARY.sub(" ", name))


def _in_strings(node: ast.AST, frozen: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yield the line and the word for each retired word in the docstrings and literals below ``node``."""
    children: Iterable[ast.AST] = ()
    match node:
        case ast.Expr(ast.Constant(str(text))):
            yield from ((node.lineno, word) for word in in_text(text))
        case ast.Constant(str(text)):
            yield from ((node.lineno, word) for word in in_message(text, frozen))
        case ast.JoinedStr(parts):
            text = "".join(str(it.value) if isinstance(it, ast.Constant) else "{}" for it in parts)
            yield from ((node.lineno, word) for word in in_message(text, frozen))
            children = (it for it in parts if not isinstance(it, ast.Constant))
        case _:
            children = ast.iter_child_nodes(node)
    for child in children:
        yield from _in_strings(child, frozen)


def in_source(source: str, frozen: Iterable[str] = ()) -> Iterator[tuple[int, str]]:
    """Yield the line and the word for each retired word in docstrings, string literals and top-level names."""
    tree = ast.parse(source)
    yield from _in_strings(tree, frozen)
    for node in tree.body:
        match node:
            case (
                ast.ClassDef(name)
                | ast.FunctionDef(name)
                | ast.AsyncFunctionDef(name)
                | ast.Assign([ast.Name(name)])
                | ast.AnnAssign(ast.Name(name))
            ):
                yield from ((node.lineno, f"{word} in {name}") for word in in_name(name))


def in_file(path: str, text: str, frozen: Iterable[str] = ()) -> Iterator[str]:
    """Yield one line for each use of a retired word in the file ``path``, whose content is ``text``."""
    if path.endswith(".py"):
        yield from (f"{path}: {word} in the path" for word in in_name(path))
        yield from (f"{path}:{at}: {it}" for at, it in in_source(text, frozen))
    elif path.endswith(".md") and (path.startswith("docs/") or "/" not in path):
        yield from (f"{path}: {word}" for word in in_text(text))
    else:
        for at, line in enumerate(text.splitlines(), 1):
            yield from (f"{path}:{at}: {word}" for word in in_message(line, frozen))


def _is_checked(path: str) -> bool:
    if path.startswith(EXEMPT):
        return False
    return path.startswith(SOURCE) if path.endswith(".py") else path.endswith(READ_BY_PEOPLE)


def findings() -> Iterator[str]:
    """Yield one line for each use of a retired word in the tracked files."""
    for path in subprocess.check_output(("git", "ls-files"), cwd=ROOT, text=True).split():
        if _is_checked(path):
            yield from in_file(path, (ROOT / path).read_text(), FROZEN.get(path, ()))


if __name__ == "__main__":
    found = "\n".join(findings())
    sys.exit(f"{found}\nUse the meanings in docs/reference/stored-data.md." if found else 0)
