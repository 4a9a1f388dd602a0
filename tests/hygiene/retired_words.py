"""``python -m tests.hygiene.retired_words`` lists the retired words in the source's names and docstrings, and in the docs.

Text in backticks, quotes, code blocks and block quotes is exempt, because it cites frozen spellings and the
product's output. Methods, fields and parameters are exempt, because released ones keep their names.
"""

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCE = ("engine/", "controlroom/", "chaos/", "infra/", "lab/", "main.py", "incident_commander.py")
EXEMPT = ("engine/_compat/", "lab/fleets/")
RETIRED = re.compile(
    r"\b(?:tellers?|scribes?|mend(?:s|ed|ing)?|anew|in vain|a yes(?![/-])|habits?|doors?|hindsight|councils?"
    r"|thaw(?:s|ed)?|rotas?|dockets?|look(?:s|ed)? after|traitors?)\b",
    re.IGNORECASE,
)
_CITED = re.compile(
    r"(?ms)^ +\w+(?=: )|^ *```.*?^ *```|``.+?``|`[^`]+`|\"[^\"\n]+\"|“[^”]+”|^>[^\n]*|\]\([^)]*\)"
)
_WORD_BOUNDARY = re.compile(r"(?<=[a-z])(?=[A-Z])|[_/.]")
_LIMIT_PREFIX = re.compile(r"_?(?:MOST|LEAST)_")


def in_text(text: str) -> list[str]:
    """Return the retired words that ``text`` uses outside citations."""
    return RETIRED.findall(" ".join(_CITED.sub(" ", text).split()))


def in_name(name: str) -> list[str]:
    """Return the retired words in an identifier or a path."""
    return _LIMIT_PREFIX.findall(name[:7]) + RETIRED.findall(_WORD_BOUNDARY.sub(" ", name))


def in_source(source: str) -> Iterator[tuple[int, str]]:
    """Yield the line and the word for each retired word in docstrings and top-level names."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        match node:
            case ast.Expr(ast.Constant(str(text))):
                yield from ((node.lineno, word) for word in in_text(text))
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


def findings() -> Iterator[str]:
    """Yield one line for each use of a retired word in the tracked files."""
    for path in subprocess.check_output(("git", "ls-files"), cwd=ROOT, text=True).split():
        if path.endswith(".md") and (path.startswith("docs/") or "/" not in path):
            yield from (f"{path}: {word}" for word in in_text((ROOT / path).read_text()))
        elif path.endswith(".py") and path.startswith(SOURCE) and not path.startswith(EXEMPT):
            yield from (f"{path}: {word} in the path" for word in in_name(path))
            yield from (f"{path}:{at}: {it}" for at, it in in_source((ROOT / path).read_text()))


if __name__ == "__main__":
    found = "\n".join(findings())
    sys.exit(f"{found}\nUse the standard terms in ARCHITECTURE.md's glossary." if found else 0)
