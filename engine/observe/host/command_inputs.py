"""Finds the programs and scripts that a command line would run. No I/O.

Only the command line is read. Files that a script loads, and paths in variables, are not found.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator, Sequence
from enum import Enum, auto
from itertools import groupby, pairwise

_SHELL = re.compile(r"(ba|da|k|z|a|fi)?sh")
_INTERPRETERS = {
    _SHELL: (r"[-+][a-zA-Z]*[oO]|--rcfile|--init-file", r"-[a-zA-Z]*c[a-zA-Z]*"),
    re.compile(r"(python|pypy)[\d.]*"): (r"-[WX]", r"-[a-zA-Z]*[cm]"),
    re.compile(r"(perl|ruby)[\d.]*"): (r"-[ICr]", r"-[a-zA-Z]*[eE]"),
    re.compile(r"node(js)?"): (r"-r|--require|--import", r"-[ep]+|--eval|--print"),
    re.compile(r"php[\d.]*"): (r"-[cdz]", r"-r"),
    re.compile(r"source|\."): ("", ""),
}
"""For each interpreter, the options that take a value, and those that replace the script."""
_LOADERS = re.compile(r"java|dotnet|mono|deno|bun|lua[\d.]*|tclsh[\d.]*|make|ansible-playbook")
"""Programs for which every file among the arguments counts as code."""
_DOES_NOT_RUN_ARGUMENTS = re.compile(
    r"runuser|su|setpriv|gosu|su-exec|ssh|docker(-compose)?|podman|kubectl"
    r"|touch|rm|cp|mv|ln|install|chmod|chown|cat|test|\[|stat|echo|printf|grep|truncate|rsync|tar"
    r"|pgrep|pkill|pidof|killall|fuser|readlink|sha\d+sum|systemctl|service|supervisorctl"
)
"""Programs that only handle the files that they are given, or run them as another user or elsewhere."""
_KEYWORD = re.compile(r"if|then|else|elif|do|while|until|exec|command|!|\{|\w+=.*")
_PATH = re.compile(r"(?<![\w./])/[\w./@+-]+")
_CODE_SUFFIXES = (".py", ".pl", ".pm", ".rb", ".js", ".mjs", ".cjs", ".php", ".sh", ".jar")
MAX_NESTING = 16
"""Real commands nest two or three launchers."""


class InputKind(Enum):
    """How a command uses a path."""

    SCRIPT = auto()
    """An interpreter's script, which must exist."""
    CODE = auto()
    """A file or directory that is run or loaded if it exists."""
    ARGUMENT = auto()
    """An argument, which a launcher such as ``flock`` runs if it is executable."""


def command_inputs(argv: Sequence[str], depth: int = 0) -> Iterator[tuple[InputKind, str]]:
    """Yield the paths among the arguments of ``argv`` that it may run with its own rights.

    Raises:
        ValueError: The command is nested too deeply.
    """
    if depth > MAX_NESTING:
        raise ValueError(f"the command nests more than {MAX_NESTING} programs")
    name, rest = posixpath.basename(argv[0]), argv[1:]
    if _DOES_NOT_RUN_ARGUMENTS.fullmatch(name):
        return
    if _LOADERS.fullmatch(name):
        yield from _loader_inputs(rest)
    elif any(it.fullmatch(name) for it in _INTERPRETERS):
        yield from _interpreter_inputs(name, rest, depth)
    else:
        yield from _launcher_inputs(name, rest, depth)


def _loader_inputs(words: Sequence[str]) -> Iterator[tuple[InputKind, str]]:
    for option, word in pairwise(["", *words]):
        if option in ("-cp", "-classpath", "--class-path", "-C"):
            yield from ((InputKind.CODE, it.rstrip("*")) for it in word.split(":"))
        elif word.startswith("/") or option == "-jar":
            yield InputKind.CODE, word
            return  # The remaining words are the program's own arguments.
        else:
            yield from _mentioned_code(word)


def _interpreter_inputs(
    name: str, words: Sequence[str], depth: int
) -> Iterator[tuple[InputKind, str]]:
    with_value, inline = next(it for known, it in _INTERPRETERS.items() if known.fullmatch(name))
    is_inline = False
    for option, word in pairwise(["--", *words]):
        if re.fullmatch(with_value, option):
            yield InputKind.CODE, word
        elif word.startswith(("-", "+")):
            is_inline = is_inline or bool(re.fullmatch(inline, word))
            yield from _mentioned_code(word)
        elif not is_inline:
            yield InputKind.SCRIPT, word
            return
        else:
            is_shell = _SHELL.fullmatch(name)
            yield from _shell_inputs(word, depth) if is_shell else _mentioned_code(word)
            return


def _launcher_inputs(
    name: str, words: Sequence[str], depth: int
) -> Iterator[tuple[InputKind, str]]:
    known = (*_INTERPRETERS, _LOADERS, _DOES_NOT_RUN_ARGUMENTS)
    for at, (option, word) in enumerate(pairwise(["", *words])):
        if name in ("sudo", "doas") and option in ("-u", "--user") and word not in ("root", "#0"):
            return
        if option in ("-c", "--command", "-S") and " " in word:
            yield from _shell_inputs(word, depth)
        yield InputKind.ARGUMENT, word
        if any(it.fullmatch(posixpath.basename(word)) for it in known):
            # The word may also be a service that is named like an interpreter.
            inputs = command_inputs(words[at:], depth + 1)
            yield from inputs if word.startswith("/") else _optional(inputs)
            return


def _shell_inputs(script: str, depth: int) -> Iterator[tuple[InputKind, str]]:
    lexer = shlex.shlex(script.replace("\n", "\n;"), posix=True, punctuation_chars=";&|()`")
    lexer.whitespace_split = True
    try:
        tokens = list(lexer)
    except ValueError:
        tokens = script.split()
    directory = ""
    for is_separator, group in groupby(tokens, lambda it: not it.strip(";&|()`")):
        words = [] if is_separator else list(group)
        while words and _KEYWORD.fullmatch(words[0]):
            del words[0]
        if words[:1] == ["cd"]:
            directory = posixpath.join(directory, words[-1])
        elif words:
            program = [(InputKind.CODE, words[0])] if "/" in words[0] else []
            for kind, path in (*program, *_optional(command_inputs(words, depth + 1))):
                yield kind, posixpath.join(directory, path)


def _optional(inputs: Iterator[tuple[InputKind, str]]) -> Iterator[tuple[InputKind, str]]:
    return ((InputKind.CODE if kind is InputKind.SCRIPT else kind, path) for kind, path in inputs)


def _mentioned_code(text: str) -> Iterator[tuple[InputKind, str]]:
    for path in _PATH.findall(text):
        yield InputKind.CODE if path.endswith(_CODE_SUFFIXES) else InputKind.ARGUMENT, path
