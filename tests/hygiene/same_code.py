"""``python -m tests.hygiene.same_code OLD NEW`` proves that two commits differ only in docstrings and comments."""

import ast
import subprocess
import sys


def code_of(source: str) -> str:
    """Return the syntax tree of ``source`` without docstrings, including those of constants and fields."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        body = getattr(node, "body", None)
        if isinstance(body, list):
            body[:] = [it for it in body if not _is_docstring(it)]
    return ast.dump(tree)


def _is_docstring(node: ast.AST) -> bool:
    match node:
        case ast.Expr(ast.Constant(str())):
            return True
    return False


def _git(*arguments: str) -> str:
    return subprocess.check_output(("git", *arguments), text=True)


if __name__ == "__main__":
    old, new = sys.argv[1:]
    changed = [
        path
        for path in _git("diff", "--name-only", old, new, "--", "*.py").split()
        if code_of(_git("show", f"{old}:{path}")) != code_of(_git("show", f"{new}:{path}"))
    ]
    sys.exit(f"The code differs in: {', '.join(changed)}" if changed else 0)
