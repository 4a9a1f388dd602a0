"""Detection of shell commands in text, which an on-call engineer might run unchecked. No I/O.

A list of program names could never be complete, so commands are recognized by their syntax:
options, shell operators, a file path after a word without an article, or a command verb between
names.
"""

import re
from collections.abc import Iterator

MASK = "[a command]"
"""Placeholder for a command in a quote. The user can open the original to see the command."""
_FUNCTION_WORDS = (
    "a an the this that these those its their your our his her any all each every some no not to and or but if then "
    "when while until after before because so as of in on at by for from with without into is are was were be been "
    "has have had do does did will would can could may might must should shall it they we you i he she who which what "
    "please first now just also only never always again had let below above between under over out off up down more less"
)
_COMMAND_VERBS = (
    "add apply attach cancel clean clear create cut decommission delete deploy destroy detach disable drain drop eject "
    "enable erase evict exec execute flush force format halt install kill patch promote prune purge push reboot "
    "recreate reload remove replace reset restart restore resume revert rollback rollout scale set shutdown start stop "
    "suspend terminate truncate uninstall unmount update upgrade wipe"
)
_CODE = re.compile(
    r"^(?P<fence>[ \t>]*(?:```|~~~)).*?(?:^[ \t>]*(?:```|~~~)[ \t]*$|\Z)"  # a block of code
    r"|`[^`\n]+`"
    r"|^[ \t>]*\$[ \t]+[a-z./][^\n]*",  # a line after a shell's prompt
    re.MULTILINE | re.DOTALL,
)
_REST = r"[^\n.;]*(?:\.\w[^\n.;]*)*"
"""Matches the rest of a sentence. A period inside a word does not end the sentence."""
_SHELL = re.compile(
    rf"\$\([^)\n]*\)|&&{_REST}|\|\|{_REST}"
    rf"|[\w./-]*[\w/](?:[ \t]+[^\s,;.]*[^\s,;.:]){{0,3}}[ \t]+--?[A-Za-z0-9][\w-]*{_REST}"  # options
    rf"|\b[\w.-]+(?:ctl|-cli|\.py|\.sh)[ \t]+\w{_REST}|\bsudo[ \t]+\w{_REST}"  # typical tool names
    rf"|\b[a-z][\w.-]*[ \t]+\w+=\S{_REST}"  # named arguments
    rf"|[\w./-]+[^\n|.;]*[ \t]\|[ \t]*[a-z]{_REST}"  # a pipe
    rf"|\b[\w./-]+[ \t]+\d?>{{1,2}}[ \t]*[/&A-Za-z]{_REST}"  # a redirection to a file
    rf"|\b(?:drop|truncate|alter)[ \t]+(?:table|database|schema)\b{_REST}|\bdelete[ \t]+from\b{_REST}",
    re.IGNORECASE,
)
_WITH_PATH = re.compile(
    rf"(?<![\w/.-])(?P<word>[a-z][\w.+-]*)[ \t]+(?:(?P<more>[\w.+:-]+)[ \t]+)?(?:/|~/|\./)[\w.~-]{_REST}"
)
_SUBCOMMAND = re.compile(
    rf"(?<![\w/.-])(?P<name>[a-z][\w.+-]*)(?P<between>(?:[ \t]+[a-z][\w.+-]*)?)[ \t]+(?:{_COMMAND_VERBS.replace(' ', '|')})"
    rf"[ \t]+(?P<what>[\w./:@-]+){_REST}"
)
_TO_TYPE = re.compile(
    rf"\b(?:run|type|execute|enter|invoke)[ \t]*:?[ \t]+(?P<what>(?P<first>[a-z][\w./+-]*)[ \t]+(?P<second>\w+){_REST})",
    re.IGNORECASE,
)
_UNMISTAKABLE = re.compile(
    r"(?:\S{1,200}[ \t]+){1,4}(?:\|[ \t]*(?:sudo|\w{0,4}sh|python\d?)\b|&&).*"  # a chain
    rf"|\$\([^)\n]*\)|\bsudo[ \t]+\w{_REST}"
    rf"|\b[\w.-]{{1,40}}(?:ctl|-cli)[ \t]+(?:-|{_COMMAND_VERBS.replace(' ', '|')})\b{_REST}"
    rf"|(?<![\w/=.-])[a-z]\w{{1,20}}(?<!flag)(?<!option)[ \t]+-[A-Za-z]{{1,3}}[ \t]+[^\s=]{_REST}"  # rm -rf X
)
"""Matches only syntax that a description of a fault does not need, unlike paths, SQL and long options."""
_ARTICLES = frozenset({"a", "an", "the", "this", "that", "each", "every", "any", "one"})
_NO_NAMES = frozenset(_FUNCTION_WORDS.split())


def commands_in(text: str) -> Iterator[str]:
    """Yield every part of ``text`` that looks like a command."""
    yield from (text[start:end] for start, end in _command_spans(text))


def without_commands(text: str) -> str:
    """Return ``text`` with each command replaced by ``MASK``."""
    parts, done = [], 0
    for start, end in _command_spans(text):
        parts += [text[done:start], MASK]
        done = end
    return "".join([*parts, text[done:]])


def without_shell_syntax(text: str) -> str:
    """Return ``text`` with unmistakable shell commands replaced by ``MASK``. Paths and SQL remain."""
    text = _UNMISTAKABLE.sub(MASK, text)
    return _TO_TYPE.sub(
        lambda it: it[0].replace(it["what"], MASK) if _SHELL.search(it["what"]) else it[0], text
    )


def _command_spans(text: str) -> list[tuple[int, int]]:
    """Return the sorted start and end offsets of commands, merging those that touch or overlap."""
    found = [it.span() for pattern in (_CODE, _SHELL) for it in pattern.finditer(text)]
    found += [
        it.span() for it in _WITH_PATH.finditer(text) if not {it["word"], it["more"]} & _NO_NAMES
    ]
    found += [it.span() for it in _SUBCOMMAND.finditer(text) if _is_subcommand(it)]
    found += [
        it.span("what") for it in _TO_TYPE.finditer(text) if _is_typed(it["first"], it["second"])
    ]
    joined: list[tuple[int, int]] = []
    for start, end in sorted(found):
        if joined and start <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(end, joined[-1][1])
        else:
            joined.append((start, end))
    return joined


def _is_subcommand(found: re.Match[str]) -> bool:
    """Check whether a regex match of a name followed by a verb is a shell command rather than prose.

    ``docker restart payments`` is a command, but "agents restart payments" is not.
    """
    before = [found["name"], *found["between"].split()]
    # A plural, as in "agents restart payments", is the subject of a sentence.
    is_sentence = before[-1].endswith("s") and not before[-1].endswith(("ss", "us"))
    article = found.string[: found.start()].split()[-1:]
    what = {found["what"].lower()} - {"all", "now"}
    return (
        not is_sentence
        and not _ARTICLES & {*map(str.lower, article)}
        and not _NO_NAMES & {*before, *what}
    )


def _is_typed(first: str, second: str) -> bool:
    """Check whether the two words after a verb such as "run" or "type" look like a shell command.

    They do in "run make deploy", but not in "run migrations first".
    """
    return not {first.lower(), second.lower()} & _NO_NAMES and not first.endswith("s")
