"""Only ``engine/observe/host/`` reads the machine, and only ``engine/integrations/`` knows particular products.

``boundary_exceptions.txt`` has each exception with its reason. A row that is no longer needed fails too.
"""

import re
from fnmatch import fnmatchcase

import pytest

from tests.hygiene.boundaries import PROC_PATH, PRODUCTS, REPOSITORY, direct_accesses, mentions

OBSERVERS = (
    "observe/checks/",
    "observe/topology/",
    "observe/walk/",
    "observe/work/",
    "observe/changes/",
    "config/discovery/",
    "observe/platforms/",
    "integrations/",
)
_IMPORT = re.compile(r"(?m)^\s*(?:from|import) engine\.integrations\b")
RULES = {
    "access": lambda path, text: path.startswith(OBSERVERS) and direct_accesses(text),
    "proc": lambda path, text: (
        not path.startswith("observe/host/") and "/proc" in text and mentions(text, PROC_PATH)
    ),
    "product": lambda path, text: (
        not path.startswith("integrations/")
        and (_IMPORT.search(text) or (PRODUCTS.search(text) and mentions(text, PRODUCTS)))
    ),
}


def exceptions(rule):
    """Return the patterns of a rule's exceptions. A row has the rule, the patterns and the reason."""
    lines = (REPOSITORY / "tests/hygiene/boundary_exceptions.txt").read_text().splitlines()
    rows = [it.partition(": ") for it in lines if it.startswith(f"{rule} ")]
    assert all(reason for _, _, reason in rows)
    return [it for head, _, _ in rows for it in head.split()[1:]]


@pytest.mark.parametrize("rule", RULES)
def test_each_file_keeps_the_rule_or_is_a_listed_exception(rule):
    root, allowed = REPOSITORY / "engine", exceptions(rule)
    sources = {str(it.relative_to(root)): it.read_text() for it in root.rglob("*.py")}

    found = [it for it, text in sources.items() if RULES[rule](it, text)]

    assert [it for it in found if not any(fnmatchcase(it, row) for row in allowed)] == []
    assert [row for row in allowed if not any(fnmatchcase(it, row) for it in found)] == []


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("os.stat(path)", True),
        ("Path(path).read_text()", True),
        ("time.time()", True),
        ("files.read_text(path)", False),
        ("@reading('x')\ndef ask(): return os.stat('/')", False),
    ],
)
def test_a_direct_access_is_recognised(source, is_found):
    assert bool(direct_accesses(source)) is is_found


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("kind == 'nginx'", True),
        ("StoreType.REDIS", True),
        ('"""As in nginx."""', False),
        ("rediscover()", False),
    ],
)
def test_a_product_is_recognised_in_code_but_not_in_a_docstring(source, is_found):
    assert bool(mentions(source, PRODUCTS)) is is_found
