"""All links between documents resolve, as do the documents that messages refer to."""

import re
from functools import cache
from pathlib import Path

import pytest

from tests.hygiene.test_repository import REPOSITORY, text_of, tracked_files

FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\((?!https?:|mailto:)([^)\s#]*)(?:#([^)\s]+))?\)")
NAMED = re.compile(r"(?<![\w/.])(docs/[\w/.-]+\.md)(?:#([\w-]+))?")
DOCUMENTS = [path for path in tracked_files() if path.suffix == ".md"]
SOURCES = {".py", ".toml", ".yaml", ".yml"}


def slug(heading: str) -> str:
    """Return the anchor that the repository's web view gives a heading."""
    words = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading).strip().lower()
    return re.sub(r"[^\w\- ]", "", words).replace(" ", "-")


@cache
def anchors(path: Path) -> frozenset[str]:
    prose = FENCED.sub("", path.read_text())
    return frozenset(slug(it) for it in re.findall(r"^#{1,6} (.+)$", prose, re.MULTILINE))


def objection(target: Path, anchor: str | None) -> str:
    if not target.exists():
        return "there is no such file"
    return f"has no heading #{anchor}" if anchor and anchor not in anchors(target) else ""


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda it: str(it.relative_to(REPOSITORY)))
def test_every_link_of_a_document_leads_to_a_file_and_a_heading(document: Path) -> None:
    prose = FENCED.sub("", document.read_text())
    found = [
        f"{path or document.name}#{anchor}: {problem}"
        for path, anchor in LINK.findall(prose)
        if (problem := objection((document.parent / path) if path else document, anchor))
    ]

    assert found == []


def test_every_document_that_the_program_names_is_there() -> None:
    named = {
        (path.relative_to(REPOSITORY), *found)
        for path in tracked_files()
        if path.suffix in SOURCES and "tests" not in path.relative_to(REPOSITORY).parts
        for found in NAMED.findall(text_of(path))
    }
    lost = [it for it in named if objection(REPOSITORY / it[1], it[2])]

    assert len(named) > 20
    assert lost == []


@pytest.mark.parametrize(
    ("heading", "anchor"),
    [
        ("Back it up, bring it back", "back-it-up-bring-it-back"),
        ("Somebody's work is no incident", "somebodys-work-is-no-incident"),
        ("The stream: `controlroom.v1`", "the-stream-controlroomv1"),
        ("[0.1.0]", "010"),
    ],
)
def test_a_heading_is_found_by_its_anchor(heading: str, anchor: str) -> None:
    assert slug(heading) == anchor
