"""Describes the problems of containers, with the setting that decides each. No I/O."""

import errno
import posixpath
import re
import shlex
from collections.abc import Iterator

from msgspec.structs import replace

from engine.observe.checks.model import Check, CheckedObject
from engine.observe.checks.sites import catalogue, walk_causes
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.topology.proxy.container_records import ContainerRecord, ContainerState
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local
from engine.observe.walk.container_links import ContainerLinks, Link, LinkProblem
from engine.observe.walk.errors import LoggedError, quoted
from engine.observe.walk.model import Cause, System, WalkedService

MAX_NAMED, STARTING_S = 3, 60
_PASSWORD = re.compile(r"(?i)PASS|PWD|USER")


class LinkCauses:
    """Turns the broken links of one walk into causes."""

    def __init__(self, links: ContainerLinks, system: System) -> None:
        self._links, self._system = links, system

    def describe(self, caller: WalkedService, address: Address) -> Cause | None:
        """Return the cause of a link's problem. A container that does not listen yet has none."""
        link, own = self._links.link(caller.name, address), self._links.network_of(caller.name)
        name, target, host = own.name if own else caller.name, link.target, address.host
        if link.problem in (None, LinkProblem.NO_LISTENER):
            return None
        if target is None:
            text = f"{name} cannot resolve {host}, because no container in its {_networks(own)} has that name."
            cause = self._cause(catalogue.WRONG_ADDRESS, CheckedObject("host", host), text, caller)
            return cause.with_evidence(self._setting(caller, address, link))
        if link.problem is LinkProblem.NOT_RUNNING:
            return replace(absence(target), services=(caller.name,))
        if link.problem is LinkProblem.STRANDED:
            return self.stranding(target, caller.name)
        if link.rival is not None:
            return self._ambiguity(caller, host, target, link.rival)
        if link.problem is LinkProblem.NO_NETWORK and own is not None:
            return self._separation(caller, own, target)
        if link.problem is LinkProblem.NO_ALIAS:
            text = f"{name} cannot resolve {host}, because {target.name} lacks that alias in its {_networks(target)}."
            return self._cause(
                catalogue.NO_NETWORK, CheckedObject("host", host), text, caller, target
            )
        return self._wrong_address(caller, name, address, target)

    def stranding(self, record: ContainerRecord, caller: str) -> Cause | None:
        """Describe a container that has stayed in the former network of another one."""
        if (owner := self._links.lost_network_of(record)) is None:
            return None
        service = self._links.service_of(record)
        cause = Cause(
            True,
            CheckedObject("container", record.name),
            f"{record.name} is still in the former network of {owner.name}, which has started "
            "again since. No connection reaches or leaves it.",
            services=tuple(dict.fromkeys((service.name if service else caller, caller))),
            is_new=True,
            check=catalogue.LOST_LISTENER.id,
        )
        if self._links.named(record.network_owner) is None:
            cause = replace(cause, check=catalogue.NO_NETWORK.id)  # Its restart would fail.
        return cause.with_evidence(set_in(record, "network_mode"))

    def _cause(
        self,
        check: Check,
        subject: CheckedObject,
        text: str,
        caller: WalkedService,
        faulty: ContainerRecord | None = None,
    ) -> Cause:
        owner = self._links.service_of(faulty) or caller
        command = owner.log_command
        if subject.kind in ("host", "network") and (shown := faulty or caller.record):
            command = shown.network_command
        return Cause(
            True,
            subject,
            text,
            command,
            tuple(dict.fromkeys((owner.name, caller.name))),
            check=check.id,
        )

    def _ambiguity(
        self, caller: WalkedService, host: str, target: ContainerRecord, rival: ContainerRecord
    ) -> Cause:
        own = caller.record or target
        shared = ", ".join(sorted(own.networks.keys() & rival.networks.keys()))
        text = (
            f"The name {host} leads {own.name} to {rival.name} in the network {shared}, "
            f"although {target.name} has that name too."
        )
        cause = self._cause(catalogue.AMBIGUOUS_NAME, CheckedObject("host", host), text, caller)
        # Two projects may share a name on purpose, as in a blue-green deployment.
        cause = replace(
            cause, is_confirmed=target.project == own.project, next_command=rival.network_command
        )
        return cause.with_evidence(set_in(rival, "networks"))

    def _separation(
        self, caller: WalkedService, own: ContainerRecord, target: ContainerRecord
    ) -> Cause:
        stayed, left = sorted((own, target), key=lambda it: (it.is_disconnected, it.created_s))
        text = f"{left.name} ({_networks(left)}) shares no network with {stayed.name} ({_networks(stayed)})."
        subject = CheckedObject("network", ", ".join(sorted(stayed.networks)))
        cause = self._cause(catalogue.NO_NETWORK, subject, text, caller, left)
        if left.is_disconnected and left.positions:
            return cause.with_evidence(
                f"{left.located('Its definition', 'networks')} has more networks than the container."
            )
        return cause.with_evidence(set_in(left, "networks") or set_in(left, "network_mode"))

    def _wrong_address(
        self, caller: WalkedService, name: str, address: Address, target: ContainerRecord
    ) -> Cause:
        link = self._links.link(caller.name, address)
        has_moved = link.port in target.ports and link.problem is not LinkProblem.OWN_LOOPBACK
        evidence, is_targets = (
            self._setting(caller, address, link),
            has_moved or bool(self._label(caller, address)),
        )
        if link.problem is LinkProblem.OWN_LOOPBACK:
            text = (
                f"{name} connects to {address}, which is its own container and not {target.name}."
            )
        elif link.problem is LinkProblem.LOOPBACK_ONLY:
            text = f"{target.name} listens only on {link.listeners[0]}, its own loopback, which {name} cannot reach."
            evidence, is_targets = "", True
        else:
            ports = ", ".join(map(str, sorted({it.port for it in link.listeners})[:MAX_NAMED]))
            text = f"{name} connects to port {link.port} of {target.name}, which listens on port {ports}."
        subject = CheckedObject("address", f"{target.name}:{link.port}")
        cause = self._cause(
            catalogue.WRONG_ADDRESS, subject, text, caller, target if is_targets else None
        )
        # A server may open its ports one after another, or set itself up on loopback first.
        server = self._links.service_of(target)
        is_early = has_moved and (server is None or self._system.uptime_s(server.name) < STARTING_S)
        return replace(cause, is_confirmed=not is_early).with_evidence(evidence)

    def _label(self, caller: WalkedService, address: Address) -> str:
        routes = self._system.proxy_config(caller.name).labelled_routes
        return next((it.port_label for it in routes if address in it.upstreams), "")

    def _setting(self, caller: WalkedService, address: Address, link: Link) -> str:
        """Return a sentence on where the caller's address is set."""
        own, target = caller.record, link.target
        if target and (label := self._label(caller, address)):
            return f"The port is chosen by {label_text(target, label)}."
        if target and is_local(address) and link.problem is not LinkProblem.OWN_LOOPBACK:
            return set_in(target, "ports")
        if own and (names := _variables_for(own, address)):
            return f"The address is set by {_variables(own, names)}."
        position = self._system.upstream_position(caller.name, address)
        return position and f"The address is set in {position}."

    def rejected_login(
        self, caller: WalkedService, address: Address, error: LoggedError
    ) -> Cause | None:
        """Describe a login that a data store in a container has rejected."""
        own, store = caller.record, self._links.link(caller.name, address).target
        if own is None or store is None:
            return None
        text = f"{store.name} rejects the login of {own.name}: {quoted(error)}."
        names = _variables_for(own, address)
        prefixes = tuple(re.sub(r"(?i)(?:host|server|addr|port)\w*$", "", it) for it in names)
        names = [
            it
            for it in own.entries("environment")
            if it.startswith(prefixes) and _PASSWORD.search(it)
        ] or names
        cause = self._cause(
            catalogue.REJECTED_LOGIN, CheckedObject("login", store.name), text, caller
        )
        is_together = store.mounts and abs(store.created_s - own.created_s) < STARTING_S
        return cause.with_evidence(
            f"The login is set by {_variables(own, names)}." if names else "",
            "A database usually keeps the password with which its volume was created."
            if is_together
            else "",
        )


def absence(record: ContainerRecord) -> Cause:
    """Describe a container that does not run, without a look at its log."""
    text, subject = (
        f"The container {record.name} {record.state}",
        CheckedObject("container", record.name),
    )
    if record.state is ContainerState.MISSING:
        text += f", although {record.positions.get('', record.project)} defines it"
    return Cause(
        True, subject, f"{text}.", record.network_command, check=walk_causes.NO_CONTAINER.id
    )


def unused_volume(service: WalkedService) -> Cause | None:
    """Describe a container that runs on new data, beside the volume that has its old data."""
    if (record := service.record) is None or record.unused_volume is None:
        return None
    mount, directory = record.unused_volume
    target = record.located(mount.target, f"volumes/{mount.target}")
    text = f"{record.name} has recreated its files in {directory}, while its volume {mount.volume} is mounted at {target}."
    subject, command = CheckedObject("volume", mount.volume), shlex.join(("ls", "-l", mount.source))
    cause = Cause(
        service.is_store,
        subject,
        text,
        command,
        (service.name,),
        True,
        walk_causes.UNUSED_VOLUME.id,
    )
    return cause.with_evidence("The earlier files are still in that volume.")


def redefinition(service: WalkedService) -> Cause | None:
    """Return a failing container's new definition as the suspect."""
    if (record := service.record) is None or not record.former_labels:
        return None
    minutes = max(1, round((service.read_s - record.created_s) / 60))
    text = (
        f"{record.name} got {record.located('a changed definition', '')} about {minutes} min ago."
    )
    subject, kind = CheckedObject("service", service.name), walk_causes.LOGGED_ERROR.id
    return Cause(False, subject, text, service.log_command, (service.name,), check=kind)


def label_text(record: ContainerRecord, label: str) -> str:
    """Return a label as its author has spelled it, with its line or else that of the other labels."""
    spelled = next((it for it in record.labels if it.lower() == label), label)
    key = next((it for it in (f"labels/{spelled}", "labels") if it in record.positions), "")
    return record.located(f"the label {spelled} of {record.name}", key)


def with_settings(cause: Cause, service: WalkedService, error: LoggedError | None) -> Cause:
    """Add the settings of a container that bear on its own problem, of which it has logged ``error``."""
    if service.record is None or cause.services[:1] != (service.name,):
        return cause
    if cause.object.kind == "path":  # The machine has another path for it, or none.
        path, mount = cause.object.name, service.record.mount_of(cause.object.name)
        host_path = mount.source + path.removeprefix(mount.target) if mount and mount.source else ""
        command = shlex.join(("ls", "-ldn", host_path)) if host_path else service.log_command
        cause = replace(cause, next_command=command, is_repair=False)
    sentences = dict.fromkeys(_bearing(cause, service, service.record, error or LoggedError("")))
    return cause.with_evidence(*(it for it in sentences if it not in cause.summary))


def _bearing(
    cause: Cause, service: WalkedService, record: ContainerRecord, error: LoggedError
) -> Iterator[str]:
    is_guess = cause.check in (walk_causes.LOGGED_ERROR.id, walk_causes.EXITED.id)
    if record.memory_limit_bytes and (cause.check == walk_causes.KILLED.id or record.start_error):
        key = "mem_limit" if "mem_limit" in record.positions else "deploy/resources"
        yield (
            record.located(
                f"The memory limit of {record.name} is {record.memory_limit_bytes >> 20} MiB", key
            )
            + "."
        )
    paths = [cause.object.name] if cause.object.kind == "path" else []
    paths += error.paths if is_guess else ()
    mount = next(filter(None, map(record.mount_of, paths)), None)
    is_unwritable = is_guess and error.number == errno.EROFS
    if is_guess and not paths and error.number in (errno.EROFS, errno.EACCES):
        # The error has a relative path, which is probably in the container's volume.
        mount = next(
            (it for it in record.mounts if it.volume and it.is_read_only == is_unwritable), None
        )
    if mount:
        yield mount_text(record, mount.target)
    if (is_unwritable or cause.check == walk_causes.FILE_SYSTEM.id) and not mount:
        yield set_in(record, "read_only")
    if cause.check == catalogue.DENIED_PATH.id or (is_guess and error.number == errno.EACCES):
        yield set_in(record, "user")
    if not is_guess:
        return
    text = error.line
    if record.heap_variable and cause_in(text).startswith("memory"):
        yield f"Its heap is limited by {_variables(record, [record.heap_variable])}."
    if names := [it for it in record.entries("environment") if it in re.findall(r"\w{4,}", text)]:
        yield f"The error names {_variables(record, names)}."
    if not service.is_running:
        yield from (set_in(record, it) for it in ("entrypoint", "command"))


def mount_text(record: ContainerRecord, path: str) -> str:
    """Return a sentence on the mount that holds a path, or on its lack."""
    if (mount := record.mount_of(path)) is None:
        return f"{record.located(f'No mount of {record.name}', 'volumes')} holds {posixpath.dirname(path)}."
    kind = f"{'read-only ' * mount.is_read_only}{'volume' if mount.volume else 'host path'}"
    text = f"{mount.target} is the {kind} {mount.volume or mount.source}"
    return f"{record.located(text, f'volumes/{mount.target}')}."


def set_in(record: ContainerRecord, key: str) -> str:
    """Return a sentence on where a key of a container's definition is set, or ""."""
    return (
        f"`{key}` of {record.name} is set in {record.positions[key]}."
        if key in record.positions
        else ""
    )


def _variables_for(record: ContainerRecord, address: Address) -> list[str]:
    return list(record.calls.get(address) or record.calls.get(Address(address.host), ()))


def _variables(record: ContainerRecord, names: list[str]) -> str:
    return " and ".join(record.located(it, f"environment/{it}") for it in names[:MAX_NAMED])


def _networks(record: ContainerRecord | None) -> str:
    names = sorted(record.networks if record else ())
    return f"network{'s' * (len(names) != 1)} {', '.join(names) or 'none'}"
