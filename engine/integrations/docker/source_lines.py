"""Search of a Compose project's own files for the lines that set a value. No file is changed."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from engine.integrations.docker.parts import IMAGE, RESTORE_KEY, VARIABLES
from engine.integrations.docker.pins import (
    CONFIG_FILES_LABEL,
    ENV_FILE_LABEL,
    WORKING_DIR_LABEL,
)
from engine.integrations.docker.state import ID_DIGITS
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import FileReader

MAX_FILES, MAX_LINES, MAX_VALUES = 16, 3, 16
MAX_LINE_CHARS = 2_000
_ENV_FILES = re.compile(r"env_file:(.*(?:\n\s*-.*){0,16})")
_WORD = re.compile(r"[\w./-]+")
_ASSIGNMENT = re.compile(r"""[\s-]*(?:export\s+)?["']?([\w.]+)["']?\s*[=:](.*)""")
_REFERENCE = re.compile(r"\$\{?(\w+)")
_SECRETS_DIR = "/run/secrets/"
_COPIED_SECTIONS = re.compile(r"^(?:secrets|configs):.*(?:\n(?:[ \t#].*)?$)*", re.MULTILINE)
_INLINE_SOURCE = re.compile(r"\b(?:environment|content):")
_KEY = re.compile(r"(?<![\w.-])([\w.-]+):")
_TARGET = re.compile(r"""\btarget:\s*["']?(/[^\s"',}]+)""")
_BLOCK_KEY = re.compile(r"""( *)["']?([\w.-]+)["']?:(?!\S)""")
_LABEL, _NETWORK = "Labels.", "Network"
"""How the lines of a container's definition start for these two kinds of setting."""

_Line = tuple[str, str]
"""A position such as ``/srv/shop/.env:1``, and the text at that position."""


def project_files(labels: Mapping[str, str], reader: FileReader) -> dict[str, str]:
    """Return the text of a container's Compose files and of their variable files, by path."""
    if WORKING_DIR_LABEL not in labels:
        return {}
    root = Path(labels[WORKING_DIR_LABEL])
    named = f"{labels.get(CONFIG_FILES_LABEL, '')},{labels.get(ENV_FILE_LABEL) or '.env'}"
    names, texts = [it for it in named.split(",") if it], dict[str, str]()
    for name in names:
        path = str(root / name)
        if path in texts or len(texts) >= MAX_FILES:
            continue
        try:
            texts[path] = reader.read(path).text
        except OSError:
            continue
        names += _WORD.findall(" ".join(_ENV_FILES.findall(texts[path])))[:MAX_FILES]
    return texts


def lines_setting(
    part: Part, other: Part, files: Mapping[str, str], service: str = ""
) -> list[str]:
    """Return the positions of the lines that give ``part`` the values that ``other`` lacks.

    With the Compose name of the ``service``, other services' lines are left out, and a removed
    setting has the position of the section that lacks it.
    """
    lines, sections = _service_lines(files, service)
    now, before = (it.content.decode().splitlines() for it in (part, other))
    new = [it for it in now if it not in before][:MAX_VALUES]
    if part.restore[RESTORE_KEY] == IMAGE:
        name = part.restore["name"]
        tag = name.rpartition("/")[2].partition(":")[2] or name
        found = [*_containing(name, lines)] or [*_interpolated("image", tag, lines)]
    elif part.restore[RESTORE_KEY] == VARIABLES:
        pairs = (it.partition("=") for it in new)
        found = [at for name, _, value in pairs for at in _assigning(name, value, lines)]
        if _removed(before, now, "="):
            found += _section(sections, "environment", "env_file")
    else:
        found = _definition_lines(new, before, lines)
        removed = _removed(before, now, ": ")
        if any(it.startswith(_LABEL) for it in removed):
            found += _section(sections, "labels")
        if any(it.startswith(_NETWORK) for it in (*removed, *new)):
            found += _section(sections, "networks", "network_mode")
    return list(dict.fromkeys(found or _section(sections)))[:MAX_LINES]


def _service_lines(files: Mapping[str, str], service: str) -> tuple[list[_Line], dict[str, str]]:
    """Return the lines outside other services, and the position of each key of ``service``.

    The empty key has the position of the service itself.
    """
    lines, sections = list[_Line](), dict[str, str]()
    for path, text in files.items():
        parents: dict[int, str] = {}
        for number, line in enumerate(text.splitlines(), 1):
            if key := _BLOCK_KEY.match(line[:MAX_LINE_CHARS]):
                outer = [it for it in parents.items() if it[0] < len(key[1])]
                parents = dict([*outer[:3], (len(key[1]), key[2])])
            top, name, section, *_ = *parents.values(), "", "", ""
            is_service = bool(service) and top == "services"
            if line.lstrip().startswith("#") or (is_service and name not in {service, ""}):
                continue
            lines.append((f"{path}:{number}", line[:MAX_LINE_CHARS]))
            if is_service and name:
                sections.setdefault(section, lines[-1][0])
    return lines, sections


def _section(sections: Mapping[str, str], *keys: str) -> list[str]:
    return [sections[it] for it in (*keys, "") if it in sections][:1]


def _removed(before: Sequence[str], now: Sequence[str], separator: str) -> set[str]:
    return {it.partition(separator)[0] for it in before} - {
        it.partition(separator)[0] for it in now
    }


def _definition_lines(
    new: Sequence[str], before: Sequence[str], lines: Sequence[_Line]
) -> list[str]:
    """Return the positions of new settings. A label is found by its name, and any other by its value."""
    found, words = list[str](), set[str]()
    for key, _, value in (it.partition(": ") for it in new if not it.startswith(_NETWORK)):
        label = key.removeprefix(_LABEL)
        if label != key and (named := [*_containing(label, lines)]):
            found += (*_assigning(label, value, lines), *named)
        else:
            words.update(it for it in _WORD.findall(value) if len(it) > 2)
    words -= set(_WORD.findall(" ".join(before)))
    return found + [at for it in sorted(words)[:MAX_VALUES] for at in _containing(it, lines)]


def reminder(replaced: Part, restored: Part, files: Mapping[str, str], service: str = "") -> str:
    """Return the sentence that tells the operator how to make an undo last. It has no secrets."""
    saved, otherwise = restored.restore, "or the next `docker compose up` brings the change back"
    if saved[RESTORE_KEY] == IMAGE and saved["name"] == replaced.restore["name"]:
        image = saved["id"].removeprefix("sha256:")[:ID_DIGITS]
        return f"Run `docker tag {image} {saved['name']}` and do not pull or build that tag yet, {otherwise}"
    where = ", ".join(lines_setting(replaced, restored, files, service)) or "the Compose files"
    return f"Correct the {replaced.name} in {where}, {otherwise}"


def may_copy_files(files: Mapping[str, str]) -> bool:
    """Check whether a project's files are unknown, or have a secret or a config that is not a file."""
    return not files or _INLINE_SOURCE.search(_copied_sections(files)) is not None


def _copied_sections(files: Mapping[str, str]) -> str:
    return "\n".join(it for text in files.values() for it in _COPIED_SECTIONS.findall(text))


def copied_files(differences: str, mounted: Collection[str], files: Mapping[str, str]) -> list[str]:
    """Return the secrets and configs that Compose has copied into a container instead of mounting them.

    Compose copies those that have ``environment`` or ``content`` as their source. ``differences``
    is the output of ``docker diff``, and ``mounted`` has the paths of the container's mounts.
    """
    written = [it[2:] for it in differences.splitlines() if it[:2] in ("A ", "C ")]
    targets = {f"/{it}" for it in _KEY.findall(_copied_sections(files))}
    targets |= {it for text in files.values() for it in _TARGET.findall(text)}
    return [
        path
        for path in written
        if (path.startswith(_SECRETS_DIR) or path in targets)
        and not any(it == path or it.startswith(f"{path}/") for it in mounted)
        and not any(it.startswith(f"{path}/") for it in written)
    ]


def _containing(word: str, lines: Sequence[_Line]) -> Iterator[str]:
    pattern = re.compile(rf"(?<![\w.-]){re.escape(word)}(?![\w.-])")
    return (at for at, text in lines if pattern.search(text))


def _assignments(lines: Sequence[_Line]) -> Iterator[tuple[str, str, str]]:
    for at, text in lines:
        if match := _ASSIGNMENT.match(text):
            yield at, match[1], match[2].partition(" #")[0].strip().strip("\"'")


def _assigning(name: str, value: str, lines: Sequence[_Line]) -> list[str]:
    """Return the lines that assign ``value`` to a variable, directly or through another variable."""
    direct = re.compile(
        rf"""(?<![\w.]){re.escape(name)}["']?\s*[=:]\s*["']?{re.escape(value)}(?:$|["'\s,}}\]])"""
    )
    return [at for at, text in lines if direct.search(text)] or [*_interpolated(name, value, lines)]


def _interpolated(key: str, value: str, lines: Sequence[_Line]) -> Iterator[str]:
    """Yield the lines that assign a part of ``value`` to a variable that the entry ``key`` uses."""
    used = {it for _, text in lines if key in text for it in _REFERENCE.findall(text)}
    return (
        at
        for at, name, assigned in _assignments(lines)
        if name in used and assigned and (assigned in value or assigned.endswith(f":{value}"))
    )
