"""The seeded choice of faults from running Compose projects. No I/O.

A wrong value is derived from the form of the right one, never from knowledge of an application.
"""

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence

import msgspec
import yaml

from lab.faults.planning import Action, Fault, draw_faults

OTHER_ID = 4242
"""The user and group of a wrong owner."""
SECOND_OWNER = "spare-1"
"""The container that takes another service's name."""
PORT_SHIFT = 7
SUFFIX = "-v2"
UNKNOWN_OPTION = "--fast-start"
MISSING_PROGRAM = "check-ready"
_ANY_ADDRESS = "0.0.0.0"  # noqa: S104 - replaced, never bound
_PORT = re.compile(r"(?:^|(?<=[:=]))\d{2,5}(?=$|/)")
_URL_PASSWORD = re.compile(r"://[^:/@]*:([^@]+)@")
_ASSIGNMENT = re.compile(r"^(\w+)=(.+)$", re.MULTILINE)


class Volume(msgspec.Struct, frozen=True):
    """A named volume, with its path on the host and in the container."""

    name: str
    source: str
    destination: str


class Service(msgspec.Struct, frozen=True):
    """A running Compose service, as Docker reports it."""

    project: str
    name: str
    files: tuple[str, ...]
    """The project's Compose files. Later ones override earlier ones."""
    networks: tuple[str, ...] = ()
    volumes: tuple[Volume, ...] = ()
    command: tuple[str, ...] = ()
    variables: dict[str, str] = {}
    is_listening: bool = True

    @property
    def key(self) -> str:
        """The name that is unique on the host."""
        return f"{self.project}-{self.name}"

    @property
    def directory(self) -> str:
        """The project's directory."""
        return posixpath.dirname(self.files[0])


class Edit(msgspec.Struct, frozen=True):
    """The replacement of a range of characters in a file, which keeps the file's layout."""

    file: str
    start: int
    end: int
    text: str

    def apply(self, content: str) -> str:
        """Return the edited content."""
        return content[: self.start] + self.text + content[self.end :]


class ContainerChange(msgspec.Struct, frozen=True):
    """A fault, with what its injection needs."""

    fault: Fault
    edit: Edit | None = None
    network: str = ""
    name: str = ""
    """The name that gets a second owner on the network."""
    volume: Volume | None = None


def plan_changes(
    services: Sequence[Service], files: Mapping[str, str], seed: int
) -> list[ContainerChange]:
    """Return every possible change once. ``files`` has the content of the projects' files by path."""
    listening = sorted((it for it in services if it.is_listening), key=lambda it: it.key)
    changes: dict[Edit | Fault, ContainerChange] = {}
    for service in listening:
        peers = [it.name for it in listening if it.project == service.project and it != service]
        for change in (*_Definition(service, files, peers).changes(), *_at_runtime(service, peers)):
            changes.setdefault(change.edit or change.fault, change)  # Services share files.
    by_fault = {it.fault: it for it in changes.values()}
    return [by_fault[it] for it in draw_faults(by_fault, seed)]


def wrong_values(value: str, hosts: Sequence[str] = ()) -> Iterator[tuple[str, str, str]]:
    """Yield the changed part, the new value, and the text that identifies that value, if any."""
    host, port = _find_host(value, hosts), _PORT.search(value)
    if password := _URL_PASSWORD.search(value):
        yield "password", value[: password.end(1)] + SUFFIX + value[password.end(1) :], ""
    if host:
        yield "host", value[: host.end()] + SUFFIX + value[host.end() :], host[1] + SUFFIX
    if port:
        number = str(int(port[0]) + PORT_SHIFT)
        yield "port", value[: port.start()] + number + value[port.end() :], f":{number}"
        if (local := re.sub(r"(?:0\.0\.0\.0|(?<==)|^)(?=:\d)", "127.0.0.1", value)) != value:
            yield "address", local, f"127.0.0.1:{port[0]}"
    if host or port or password:
        return
    if switch := re.search(r"\b(true|false)$", value):
        yield "value", value[: switch.start()] + str(switch[0] == "false").lower(), ""
    elif word := re.search(r"[\w./${}@-]*[\w}](?=\W*$)", value):
        yield "value", value[: word.end()] + SUFFIX + value[word.end() :], word[0] + SUFFIX


def _find_host(value: str, hosts: Sequence[str]) -> re.Match[str] | None:
    names = "|".join(map(re.escape, hosts))
    return re.search(rf"(?:^|://|@)({names})(?=$|:\d+(?:$|/)|/)", value) if hosts else None


def _word(text: str) -> str:
    """Return a pattern for exactly this name or path, or for the port of ``:PORT``."""
    if text.startswith(":"):
        return rf"(?:(?<!\d\d:\d\d)[:=]|(?i:port) ){text[1:]}(?!\d)"
    before = r"(?<![\w./-])" if text.startswith("/") else r"(?<![\w.-])"
    return rf"{before}{re.escape(text)}(?![\w-]|[./]\w)"


def _network(name: str) -> str:
    """Return a pattern for a network. A name such as "proxy" is also an ordinary word."""
    word = _word(name)
    return rf"networks?[ :(`“\"']+{word}|{word}[`”\"']? network" if name.isalpha() else word


def _fault(action: Action, service: Service, what: str, *patterns: str) -> Fault:
    target = f"{service.key} {what}".strip()
    return Fault(action, "container", target, service.key, patterns=patterns)


def _at_runtime(service: Service, peers: Sequence[str]) -> Iterator[ContainerChange]:
    used = {it[1] for value in service.variables.values() if (it := _find_host(value, peers))}
    for network in service.networks:
        fault = _fault("disconnect", service, network, _network(network))
        yield ContainerChange(fault, network=network)
        for name in sorted(used):
            fault = _fault("duplicate", service, f"{name} on {network}", _word(SECOND_OWNER))
            yield ContainerChange(fault, network=network, name=name)
    for volume in service.volumes:
        names = [_word(name) for name in (volume.name, volume.source, volume.destination)]
        owner = _word(str(OTHER_ID))
        yield ContainerChange(_fault("owner", service, volume.name, *names, owner), volume=volume)
        yield ContainerChange(_fault("mode", service, volume.name, *names), volume=volume)


class _Node(msgspec.Struct, frozen=True):
    """A YAML value with its position. A mapping includes the keys that it merges."""

    file: str
    start: int
    end: int
    text: str = ""
    items: tuple["_Node", ...] = ()
    keys: dict[str, "_Node"] = {}

    def replaced(self, value: str | list[str]) -> Edit:
        return Edit(self.file, self.start, self.end, json.dumps(value))


def _parse(file: str, node: yaml.Node) -> _Node:
    position = file, node.start_mark.index, node.end_mark.index
    if isinstance(node, yaml.MappingNode):
        keys = {str(key.value): _parse(file, value) for key, value in node.value}
        merged = keys.pop("<<", None)
        return _Node(*position, keys=(merged.keys if merged else {}) | keys)
    if isinstance(node, yaml.SequenceNode):
        return _Node(*position, items=tuple(_parse(file, it) for it in node.value))
    return _Node(*position, text=node.value)


class _Definition:
    """The possible edits of one service's definition."""

    def __init__(self, service: Service, files: Mapping[str, str], peers: Sequence[str]) -> None:
        self._service, self._files, self._peers = service, files, peers
        roots = [_parse(it, yaml.compose(files[it], yaml.SafeLoader)) for it in service.files]
        found = (it.keys["services"].keys.get(service.name) for it in roots)
        self._sections = [it for it in found if it]
        self._keys = {key: value for it in self._sections for key, value in it.keys.items()}

    def changes(self) -> Iterator[ContainerChange]:
        """Yield the edits."""
        yield from self._pairs("variable", "environment")
        yield from self._pairs("label", "labels")
        yield from self._variable_files()
        yield from self._image_addresses()
        yield from self._programs()
        yield from self._mounts()
        yield from self._networks()
        user = self._set("user", f'"{OTHER_ID}"')
        yield self._change("user", "", user, str(OTHER_ID), pattern=r"`user[`:]")
        root = r"read-only root|root file ?system\b[^.]{0,40}read-only"
        yield self._change(
            "read-only", "", self._set("read_only", "true"), "read_only", pattern=root
        )
        for item in self._items("ports"):
            if ports := re.fullmatch(r"(\d+):(\d+)", item.text):
                for index, side in enumerate(("host", "container"), 1):
                    port = int(ports[index]) + PORT_SHIFT
                    value = (
                        f"{item.text[: ports.start(index)]}{port}{item.text[ports.end(index) :]}"
                    )
                    what, edit = f"{item.text} {side}", item.replaced(value)
                    yield self._change("publish", what, edit, value, f":{port}", f"{port}/tcp")

    def _pairs(self, action: Action, key: str) -> Iterator[ContainerChange]:
        mapping = self._keys[key].keys if key in self._keys else {}
        pairs = [(name, "", it) for name, it in mapping.items()]
        for it in self._items(key):
            name = it.text.partition("=")[0]
            pairs.append((name, f"{name}=", it))
        for name, prefix, node in pairs:
            for part, value, mark in wrong_values(node.text[len(prefix) :], self._peers):
                edit = node.replaced(prefix + value)
                yield self._change(action, f"{name} {part}", edit, name, mark, part=part)

    def _variable_files(self) -> Iterator[ContainerChange]:
        node = self._keys.get("env_file")
        included = [it.text for it in node.items or (node,)] if node else []
        definition = "".join(self._files[it.file][it.start : it.end] for it in self._sections)
        for name in dict.fromkeys((*included, ".env")):
            file = posixpath.normpath(posixpath.join(self._service.directory, name))
            for line in _ASSIGNMENT.finditer(self._files.get(file, "")):
                reference = rf"\$\{{?{line[1]}\b"
                if name not in included and not re.search(reference, definition):
                    continue
                receivers = re.findall(rf"([\w.]+)(?:: |=).*{reference}", definition)
                for part, value, mark in wrong_values(line[2], self._peers):
                    edit, what = Edit(file, *line.span(2), value), f"{name} {line[1]} {part}"
                    names = (it for it in receivers if it not in self._keys)
                    yield self._change("variable", what, edit, line[1], mark, *names, part=part)

    def _image_addresses(self) -> Iterator[ContainerChange]:
        """Yield overrides of the listen addresses that only the image sets."""
        if not (node := self._keys.get("environment")) or not node.keys:
            return
        for name, address in sorted(self._service.variables.items()):
            if _ANY_ADDRESS in address and name not in node.keys:
                for part, value, mark in wrong_values(address):
                    edit = self._insert(node, name, json.dumps(value))
                    yield self._change("variable", f"{name} {part}", edit, name, mark, part=part)

    def _programs(self) -> Iterator[ContainerChange]:
        if "command" in self._keys:
            yield from self._arguments("command", self._items("command"), r"`command[`:]")
        else:
            edit = self._set("command", json.dumps([*self._service.command, UNKNOWN_OPTION]))
            yield self._change(
                "command", UNKNOWN_OPTION, edit, pattern=r"fast[-_]start|`command[`:]"
            )
        key = _word("healthcheck")
        if not (check := self._keys.get("healthcheck")):
            edit = self._set("healthcheck", f"{{test: [CMD, {MISSING_PROGRAM}], interval: 2s}}")
            yield self._change("healthcheck", MISSING_PROGRAM, edit, MISSING_PROGRAM, pattern=key)
        elif test := check.keys.get("test"):
            yield from self._arguments("healthcheck", test.items[1:], key)

    def _arguments(
        self, action: Action, items: Sequence[_Node], key: str
    ) -> Iterator[ContainerChange]:
        for item in items:
            option = item.text.partition("=")[0] if "=" in item.text else ""
            if option or not item.text.startswith("-"):
                for part, value, mark in wrong_values(item.text, self._peers):
                    what, edit = f"{option or item.text} {part}", item.replaced(value)
                    names = mark, option, option.lstrip("-")
                    yield self._change(action, what, edit, *names, pattern=key, part=part)

    def _mounts(self) -> Iterator[ContainerChange]:
        for item in self._items("volumes"):
            if ":" not in item.text:
                continue
            source, path, *options = item.text.split(":")
            names = [path, *(it.name for it in self._service.volumes if it.destination == path)]
            if "/" in source:
                names.append(posixpath.normpath(posixpath.join(self._service.directory, source)))
            moved = item.replaced(":".join((source, path + SUFFIX, *options)))
            yield self._change("mount", f"{path} moved", moved, *names, path + SUFFIX)
            if not options:
                yield self._change("mount", f"{path} ro", item.replaced(f"{item.text}:ro"), *names)

    def _networks(self) -> Iterator[ContainerChange]:
        project, node = self._service.project, self._keys.get("networks")
        if node is None:
            edit, name = self._set("network_mode", "bridge"), f"{project}_default"
            yield self._change(
                "leave", name, edit, name, "network_mode", pattern=_network("bridge")
            )
        elif self._files[node.file][node.start] == "[":
            for item in node.items:
                name = (
                    item.text if item.text in self._service.networks else f"{project}_{item.text}"
                )
                edit = node.replaced([it.text for it in node.items if it != item] or ["default"])
                yield self._change("leave", name, edit, pattern=_network(name))

    def _items(self, key: str) -> tuple[_Node, ...]:
        return self._keys[key].items if key in self._keys else ()

    def _set(self, key: str, value: str) -> Edit:
        section, old = self._sections[-1], self._keys.get(key)
        if old and old.file == section.file and section.start <= old.start < section.end:
            return Edit(old.file, old.start, old.end, value)
        return self._insert(section, key, value)

    def _insert(self, mapping: _Node, key: str, value: str) -> Edit:
        content, at = self._files[mapping.file], mapping.start
        if content[at] == "{":
            return Edit(mapping.file, mapping.end - 1, mapping.end - 1, f", {key}: {value}")
        indent = content[:at].rpartition("\n")[2]
        return Edit(mapping.file, at, at, f"{key}: {value}\n{indent}")

    def _change(
        self, action: Action, what: str, edit: Edit, *names: str, pattern: str = "", part: str = ""
    ) -> ContainerChange:
        """Return a change that ``names``, ``pattern`` or the edit's file and line identify."""
        line = self._files[edit.file].count("\n", 0, edit.start) + 1
        directory, base = map(re.escape, posixpath.split(edit.file))
        file = rf"(?<![\w./-])(?:{directory}/)?{base}"
        position = rf"{file}(?::|,? \(?line ){line}(?!\d)|line {line} (?:of|in) {file}"
        words = (_word(self._expanded(it)) for it in names if it)
        patterns = filter(None, (*words, pattern, position))
        fault = _fault(action, self._service, what, *patterns)
        return ContainerChange(msgspec.structs.replace(fault, part=part), edit)

    def _expanded(self, text: str) -> str:
        values = dict(_ASSIGNMENT.findall(self._files.get(f"{self._service.directory}/.env", "")))
        return re.sub(r"\$\{(\w+)\}", lambda it: values.get(it[1], it[0]), text)
