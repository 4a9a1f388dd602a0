"""The real parsers accept every command, option, make target and settings file in the docs."""

import argparse
import functools
import re
import shlex
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple, cast

import msgspec
import pytest

import main
from engine.config.loader import read_settings
from engine.consensus.cluster.policy import Rules, read_rules, write_rules
from engine.core.codec import Malformed
from engine.observe.fleet.manifest import read_manifest

REPOSITORY = Path(__file__).resolve().parents[2]
SHOP = REPOSITORY / "assets" / "fleets" / "shop.toml"
DOCUMENTS = [
    path
    for path in (
        REPOSITORY / "README.md",
        REPOSITORY / "CONTRIBUTING.md",
        *sorted((REPOSITORY / "docs").rglob("*.md")),
    )
    if path.is_file()
]
FENCED = re.compile(r"^```(\w*)[^\n]*\n(.*?)^```", re.MULTILINE | re.DOTALL)
SPAN = r"`[^`]+`"
ROW = re.compile(rf"{SPAN}(?: · {SPAN})*")
"""A row such as ``main.py freeze`` · ``unfreeze``, where later commands omit the program name."""
PROGRAM = re.compile(
    r"(?:^|(?<=[\s/])(?<!--tag )(?<!charts/))(?:main\.py|incident-commander)(?=\s|$)"
)
MAKE = re.compile(r"(?:^|(?<=[;&] ))make(?=\s|$)")
ENDS = {"<", ">", "|", "||", "&&", ";", "&", "#"}
PLACEHOLDER = re.compile(r"[^a-z]*[A-Z][^a-z]*|…|\.\.\.")


class Piece(NamedTuple):
    """A piece of code in a document."""

    line: int
    code: str


# --- parsing documents ----------------------------------------------------------------------------


def pieces(text: str) -> Iterator[Piece]:
    """Yield each line of the fenced blocks and each inline code span."""
    for block in FENCED.finditer(text):
        first = text.count("\n", 0, block.start(2)) + 1
        # A trailing backslash continues the line.
        for number, line in enumerate(block[2].replace("\\\n", " ").splitlines()):
            yield Piece(first + number, _without_remark(line))
    # Replace blocks with empty lines to preserve the line numbers.
    prose = FENCED.sub(lambda block: "\n" * block[0].count("\n"), text)
    for row in ROW.finditer(prose.replace("\\|", "|")):
        first = prose.count("\n", 0, row.start()) + 1
        program, command = "", list[str]()
        for span in re.findall(SPAN, row[0]):
            code = " ".join(span.strip("`").split())
            found = PROGRAM.search(code)
            if found:
                program = code[: found.end()]
                command = code[found.end() :].split()[:2]
                if not command or command[0] not in main.GROUPS:
                    command = command[:1]
            elif program and command and code.split()[0] in main.commands_of(command[0]):
                code = f"{program} {command[0]} {code}"
            elif program:
                code = " ".join([program, *(command if code.startswith("-") else ()), code])
            yield Piece(first, code)


def _without_remark(line: str) -> str:
    """Strip a comment that follows a ``#`` or is far to the right."""
    return re.split(r"\s#\s|\s{3,}(?=[^-\s\[])", line.strip())[0]


def commands(text: str) -> Iterator[tuple[Piece, list[str]]]:
    """Yield the arguments of each invocation of the program that has any."""
    for piece in pieces(text):
        for found in PROGRAM.finditer(piece.code):
            words = _words(piece.code[found.end() :])
            if words and not _is_placeholder(words[0]):
                yield piece, words


def targets(text: str) -> Iterator[tuple[Piece, str]]:
    """Yield the ``make`` targets in the text."""
    for piece in pieces(text):
        for found in MAKE.finditer(piece.code):
            for word in _words(piece.code[found.end() :]):
                if not word.startswith("-") and "=" not in word and not _is_placeholder(word):
                    yield piece, word


def _words(code: str) -> list[str]:
    """Split a command into words, keeping alternatives as one word and dropping ``[ ]``."""
    plain = re.sub(r"[\[\]]", " ", code)
    try:
        words = shlex.split(plain)
    except ValueError:
        words = plain.split()
    found: list[str] = []
    for number, word in enumerate(words):
        if word == "|" and words[number + 1 : number + 2] and words[number + 1].startswith("-"):
            continue  # ``EXPERIMENT… | --all`` is an alternative form of the same command.
        if word in ENDS or word[0:1] in ("<", ">"):
            break
        if word not in ("…", "..."):
            found.append(word)
    return found


def _is_placeholder(word: str) -> bool:
    return PLACEHOLDER.fullmatch(word) is not None


# --- checking against the parser ------------------------------------------------------------------


@functools.cache
def parser_of(command: main.Command) -> argparse.ArgumentParser:
    """Return the parser that takes the options of ``command``."""
    parser, path = main.command_parser(command)
    return parser.subcommands()[path[0]] if path else parser


def _actions(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    # argparse has no public API for listing a parser's arguments.
    return cast("list[argparse.Action]", vars(parser)["_actions"])


def _below(parser: argparse.ArgumentParser) -> Mapping[str, argparse.ArgumentParser]:
    """Return the subcommand parsers by name."""
    for action in _actions(parser):
        if isinstance(action, argparse._SubParsersAction):
            return cast("Mapping[str, argparse.ArgumentParser]", action.choices)
    return {}


def objections(words: list[str]) -> Iterator[str]:
    """Yield the parts of a documented command that the parser does not know."""
    if words[0].startswith("-"):
        parser = main.make_parser()
        yield from _unknown(parser, words)
        return
    for name in words[0].split("|"):
        verbs = words[1].split("|") if name in main.GROUPS and words[1:] else [None]
        for verb in verbs:
            yield from _objections_to_one([name, verb, *words[2:]] if verb else [name, *words[1:]])


def _objections_to_one(words: list[str]) -> Iterator[str]:
    command = main.find_command(words)
    if command is not None:
        yield from _unknown(parser_of(command), words[len(command.name.split()) :])
    elif words[0] not in main.GROUPS:
        yield f"there is no command {words[0]}"
    elif words[1:] and words[1] != "--help" and not _is_placeholder(words[1]):
        yield f"main.py {words[0]} has no {words[1]!r}"


def _unknown(parser: argparse.ArgumentParser, words: list[str]) -> Iterator[str]:
    options = cast("dict[str, argparse.Action]", vars(parser)["_option_string_actions"])
    positionals = [it for it in _actions(parser) if not it.option_strings]
    below = _below(parser)
    rest = list(words)
    while rest:
        word = rest.pop(0)
        if word == "-":
            continue  # Standard input, in place of a file.
        if word.startswith("-"):
            name, _, value = word.partition("=")
            if name not in options:
                yield f"{parser.prog} has no option {name}"
            elif options[name].nargs == argparse.REMAINDER:
                yield from objections(rest)  # The rest is a complete command.
                return
            elif value or (options[name].nargs != 0 and rest and not rest[0].startswith("-")):
                yield from _refused(parser, options[name], value or rest.pop(0))
                while options[name].nargs in ("*", "+") and rest and not rest[0].startswith("-"):
                    yield from _refused(parser, options[name], rest.pop(0))
        elif not positionals:
            yield f"{parser.prog} takes no {word!r}"
        elif below and not _is_placeholder(word):
            for name in word.split("|"):
                if name in below:
                    yield from _unknown(below[name], rest)
                else:
                    yield f"{parser.prog} has no {name!r}"
            return
        else:
            positional = (
                positionals[0] if positionals[0].nargs in ("*", "+") else positionals.pop(0)
            )
            yield from _refused(parser, positional, word)


def _refused(parser: argparse.ArgumentParser, action: argparse.Action, word: str) -> Iterator[str]:
    """Yield the alternatives in ``word`` that are not among the choices of ``action``, if any."""
    for value in word.split("|") if action.choices is not None else ():
        # ``byzantine:KIND`` is a placeholder too.
        known = value in (action.choices or ()) or re.search(r"[A-Z…]", value)
        if not known:
            name = " ".join([parser.prog, *action.option_strings[:1]])
            yield f"{name} does not take {value!r}"


# --- the documents --------------------------------------------------------------------------------


def _name(path: Path) -> str:
    return str(path.relative_to(REPOSITORY))


@pytest.mark.parametrize("document", DOCUMENTS, ids=_name)
def test_every_command_of_a_document_exists_with_its_options(document: Path) -> None:
    found = [
        f"{_name(document)}:{piece.line}: {objection}: {piece.code}"
        for piece, words in commands(document.read_text())
        for objection in objections(words)
    ]

    assert found == []


@pytest.mark.parametrize("document", DOCUMENTS, ids=_name)
def test_every_make_target_of_a_document_exists(document: Path) -> None:
    rules = re.findall(
        r"^([a-z][\w -]*):(?!=)", (REPOSITORY / "Makefile").read_text(), re.MULTILINE
    )
    known = {target for rule in rules for target in rule.split()}
    found = [
        f"{_name(document)}:{piece.line}: there is no target {target}"
        for piece, target in targets(document.read_text())
        if target not in known
    ]

    assert "test" in known
    assert found == []


@pytest.mark.parametrize("document", DOCUMENTS, ids=_name)
def test_every_whole_file_of_settings_in_a_document_can_be_read(
    document: Path, tmp_path: Path
) -> None:
    blocks = [block[2] for block in FENCED.finditer(document.read_text()) if block[1] == "toml"]

    assert [
        problem for block in blocks if (problem := _objection_to_file(block, blocks, tmp_path))
    ] == []


def _objection_to_file(block: str, beside: list[str], directory: Path) -> str:
    """Return the error from reading a settings, policy or fleet file. Other blocks pass."""
    file = directory / "documented.toml"
    file.write_text(block)
    try:
        keys = set(tomllib.loads(block))
        if "fleet" in keys:
            settings = tomllib.loads(block)
            fleets = [other for other in beside if "[slo]" in other or "[objective]" in other]
            (directory / settings["fleet"]).write_text(fleets[0] if fleets else SHOP.read_text())
            if settings.get("policy"):
                write_rules(Rules(), directory / settings["policy"])
            read_settings(file)
        elif "service" in keys:
            read_settings(file)
        elif keys and keys <= {*Rules.__struct_fields__}:
            read_rules(file)
        elif keys & {"slo", "objective"}:
            read_manifest(file)
    except (Malformed, tomllib.TOMLDecodeError, msgspec.ValidationError) as error:
        return str(error)
    return ""


# --- tests of the checker -------------------------------------------------------------------------


def _found(text: str) -> list[str]:
    return [objection for _, words in commands(text) for objection in objections(words)]


@pytest.mark.parametrize(
    "text",
    [
        "`main.py demo [--drill NAME] [--window]` and `incident-commander demo --plain`",
        "| `main.py lab drill EXPERIMENT… \\| --all [--policy swarm\\|off] [--seed N]` | real |",
        "| `main.py lab drill --list` · `--kill-matrix` | two |\n| `main.py freeze` · `unfreeze` | two |",
        "```\nmain.py access token issue wall      viewer, for 12 hours\nmain.py access token list  # all\n```",
        "```sh\n.venv/bin/python main.py lab bench stream \\\n  --json FILE\n```",
        "`incident-commander node add|remove db1 --data-dir DIR`, `incident-commander lab --help`",
        "`main.py lab bench loop|stream`, `main.py …`, `main.py --version`, `main.py demo </dev/null`",
    ],
)
def test_valid_commands_are_recognised_in_every_notation(text: str) -> None:
    assert list(commands(text))
    assert _found(text) == []


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("`incident-commander admin fly`", "main.py admin has no 'fly'"),
        ("`incident-commander access revoke ana --no`", "main.py access revoke has no option --no"),
        ("`main.py fly`", "there is no command fly"),
        ("see `main.py demo\n--no-such-thing`", "main.py demo has no option --no-such-thing"),
        ("`main.py freeze` · `defrost`", "there is no command defrost"),
        ("`main.py lab drill --list` · `--no`", "main.py lab drill has no option --no"),
        ("```\nmain.py access token forget alice\n```", "main.py access token has no 'forget'"),
        ("`main.py access token issue a --no`", "main.py access token issue has no option --no"),
        ("`main.py lab bench loop\\|sleep`", "main.py lab bench does not take 'sleep'"),
        (
            "`main.py lab drill --all --policy swarm\\|luck`",
            "main.py lab drill --policy does not take 'luck'",
        ),
        ("`main.py doctor now`", "main.py doctor takes no 'now'"),
        ("`main.py deploy screens dev --do defrost`", "there is no command defrost"),
    ],
)
def test_an_unknown_command_or_option_is_reported(text: str, message: str) -> None:
    assert _found(text) == [message]


def test_targets_are_found_in_blocks_and_in_prose() -> None:
    text = "```sh\nmake run     # watch\n```\n`make PYTHON=python3.11 test` and `make TARGET`, make it so"

    assert [target for _, target in targets(text)] == ["run", "test"]


def test_an_invalid_settings_file_is_reported(tmp_path: Path) -> None:
    good, bad = 'fleet = "a.toml"\nagents = 5\n', 'fleet = "a.toml"\nagent = 5\n'

    assert not _objection_to_file(good, [good], tmp_path)
    assert "agent" in _objection_to_file(bad, [bad], tmp_path)
    assert "low" in _objection_to_file('[automation]\nlow = "never"\n', [], tmp_path)
