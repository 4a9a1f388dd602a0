"""The names and the content of systemd unit files, as in systemd.unit(5). No I/O."""

import re
from collections.abc import Iterable, Iterator

from engine.observe.changes.host.launch import Launch, split_words

SYSTEM_DIRECTORIES = (
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
    "/run/systemd/generator.late",
)
"""Where systemd looks for system units. The first directory takes precedence."""
_TYPES = (".service", ".socket", ".timer", ".target", ".scope", ".mount", ".path")


def user_directories(home: str) -> tuple[str, ...]:
    """Return where systemd looks for a user's units, in the order of precedence."""
    return (
        f"{home}/.config/systemd/user",
        "/etc/systemd/user",
        f"{home}/.local/share/systemd/user",
        "/usr/lib/systemd/user",
    )


def file_names(unit: str) -> tuple[str, ...]:
    """Return the names under which a unit's file may be stored: its own, then its template's."""
    unit = unit if unit.endswith(_TYPES) else f"{unit}.service"
    return tuple(dict.fromkeys((unit, re.sub(r"@.*\.", "@.", unit))))


def drop_in_names(unit: str) -> tuple[str, ...]:
    """Return the names of the directories whose drop-ins apply to a unit, the most specific first."""
    names = file_names(unit)
    stem, _, kind = names[-1].rpartition(".")
    prefixes = [f"{stem[: at + 1]}.{kind}" for at, it in enumerate(stem) if it == "-"]
    return tuple(f"{it}.d" for it in (*names, *reversed(prefixes), kind))


def parse_unit(unit: str, texts: Iterable[str], home: str) -> Launch:
    """Return how a service is started, given the text of its unit file and then of its drop-ins."""
    name = file_names(unit)[0]
    stem = name.rpartition(".")[0]
    prefix, _, instance = stem.partition("@")
    specifiers = {"n": name, "N": stem, "p": prefix, "i": instance, "h": home, "%": "%"}
    specifiers |= {"I": instance.replace("-", "/"), "E": "/etc", "t": "/run", "S": "/var/lib"}
    values: dict[str, list[str]] = {}
    for key, value in (it for text in texts for it in _service_settings(text)):
        if value:
            expanded = re.sub(r"%(.)", lambda it: specifiers.get(it[1], it[0]), value)
            values.setdefault(key, []).append(expanded)
        else:
            values.pop(key, None)
    assignments = (it for line in values.get("Environment", ()) for it in split_words(line))
    directory = values.get("WorkingDirectory", [""])[-1].lstrip("-")
    is_dynamic = values.get("DynamicUser", [""])[-1].lower() in ("1", "yes", "true", "on")
    return Launch(
        commands=tuple(split_words(it.lstrip("@-:+!")) for it in values.get("ExecStart", ())),
        directory=directory if directory.startswith("/") else "",
        user=values.get("User", [""])[-1] or (unit.removesuffix(".service") if is_dynamic else ""),
        variables={key: value for key, _, value in (it.partition("=") for it in assignments)},
        variable_files=tuple(it.lstrip("-") for it in values.get("EnvironmentFile", ())),
        can_reload="ExecReload" in values or values.get("Type", [""])[-1] == "notify-reload",
    )


def _service_settings(text: str) -> Iterator[tuple[str, str]]:
    lines = (it.strip() for it in text.splitlines())
    joined = "\n".join(it for it in lines if not it.startswith(("#", ";"))).replace("\\\n", " ")
    section = ""
    for line in joined.splitlines():
        if line.startswith("["):
            section = line
        elif section == "[Service]" and "=" in line:
            key, _, value = line.partition("=")
            yield key.strip(), value.strip()
