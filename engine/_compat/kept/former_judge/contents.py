"""What ConfigMaps hold, judged in memory: what no program can read, and addresses that there are not (pure).

Nothing of it is ever passed on: whoever asks learns which ConfigMap it is, and no more.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

import msgspec

from engine._compat.kept.former_judge.objects import Things
from engine._compat.kept.former_judge.syntax import (
    REMARK,
    names_twice,
    reads,
)
from engine._compat.kept.former_judge.told import Told
from engine._compat.kept.former_judge.uses import MAX_WORDS, used_by
from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.integrations.kubernetes.diagnosis.state import Pod

_HOST = r"([a-z][a-z0-9-]{0,62})"
_ADDRESS = re.compile(
    r"(?m)(?:\b(?:https?|tcp|redis|amqp|postgres(?:ql)?|mysql|mongodb|nats)://(?:[^/@\s]{0,200}@)?|^[ \t]*server[ \t]+(?:[\w.-]{1,63}[ \t]+)?)"
    r"([a-z][a-z0-9-]{0,62})(?:\.([a-z0-9-]{1,63})\.svc(?:\.cluster\.local)?)?:(\d{2,5})\b"
)
"""A Service, the namespace where that is given, and its port; without a port it may be an example."""
_ITSELF = ("localhost", "unix")
_PAIR = re.compile(
    r"(?m)host[\"']?[ \t]*[:=][ \t]*[\"']?([a-z][a-z0-9-]{0,62})[\"']?,?[ \t]*\n"
    r"[ \t]*[\"']?port[\"']?[ \t]*[:=][ \t]*[\"']?(\d{2,5})\b"
)
_NAME = re.compile(r"[a-z][a-z0-9-]{0,62}")
_SELDOM_NEEDED = re.compile(
    r"(?i)jaeger|zipkin|tempo|otel|telemetry|trac(?:ing|er)|sentry|statsd|prometheus|grafana|loki|alert|smtp|mail"
)
"""In names of what programs work without."""
_STORES = re.compile(r"DB|DATA|SQL|PG|POSTGRES|MONGO|REDIS|CACHE|RABBIT|AMQP|KAFKA|ELASTIC|QUEUE")
"""In the names of variables with the host of what no program works without."""
_TO = re.compile(r"(.*)_HOST")
_SHELL = re.compile(r"(?:^|/)(?:ba|da|z)?sh$|(?:^|/)(?:python|node|perl|ruby)[\d.]*$")
_STARTS = re.compile(r"\bexec\b")
_RESOLVES = re.compile(r"\bloop\b")
_BY_MACHINE = re.compile(r"\b(?:forward|proxy) \. /etc/resolv\.conf\b")


class Contents:
    """The ConfigMaps of one look at a namespace."""

    def __init__(self, things: Things) -> None:
        """Look into none before somebody asks."""
        self._raw = {
            it.title: (it.data, it.binary_data)
            for it in things.others
            if it.kind == "ConfigMap" and (it.data or it.binary_data)
        }
        self._services = {
            it.metadata.name: {number for port in it.spec.ports for number in port.numbers}
            if all(isinstance(port.target_port, int) for port in it.spec.ports)
            else set()
            for it in things.services
        }
        """By name, their ports; none where these are not sure."""
        self._read: dict[str, Mapping[str, str]] = {}

    def of(self, title: str) -> Mapping[str, str]:
        """What it holds, as far as that is told."""
        if title not in self._read:
            self._read[title] = _texts(self._raw.get(title, ()))
        return self._read[title]

    def at_fault(self, told: Told) -> Iterator[str]:
        """Those that a workload which does not work uses and cannot use, the surest first."""
        own = self._used_by(told)
        kind = told.complaints[0].kind
        if kind is not OrchestratorFindingKind.OUT_OF_MEMORY:
            # What runs has read its settings, and what does not begin has not come to that.
            runs = kind is not OrchestratorFindingKind.ENDS
            yield from self._unreadable(own, runs=runs)
            yield from self._misdirecting(own, told.workload.metadata.namespace)
        if kind is OrchestratorFindingKind.ENDS:
            yield from self._being_run(told.pods, own)
            yield from self._circling(
                own or {f"ConfigMap {told.workload.metadata.name}"} & self._raw.keys()
            )

    def _unreadable(self, titles: Iterable[str], *, runs: bool) -> Iterator[str]:
        """Those that are plainly broken, lack a host, or contradict themselves."""
        for title in titles:
            held = self.of(title)
            if _lacks_host(held) or not (runs or _is_sound(held)):
                yield title

    def _being_run(self, pods: Iterable[Pod], titles: Sequence[str]) -> Iterator[str]:
        """Those with the very script that ends; one that only starts a program says ``exec``."""
        scripts = {
            f"/{key}": title
            for title in titles
            for key, text in self.of(title).items()
            if not _STARTS.search(text)
        }
        for pod in pods:
            statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
            ended = {it.name for it in statuses if it.last_state.terminated or it.state.terminated}
            for it in (*pod.spec.init_containers, *pod.spec.containers):
                words = [str(one) for field in ("command", "args") for one in it.get(field) or ()]
                run = words[1:2] if words[:1] and _SHELL.search(words[0]) else words[:1]
                if it.get("name") in ended and run and not run[0].startswith("-"):
                    yield from (
                        title for end, title in scripts.items() if "".join(run).endswith(end)
                    )

    def _circling(self, titles: Iterable[str]) -> Iterator[str]:
        """Those by which a name server may ask itself, and ends when it notices.

        It asks whom its machine asks, which may be itself.
        """
        for title in titles:
            told = " ".join(self.of(title).values())
            if _RESOLVES.search(told) and _BY_MACHINE.search(told):
                yield title

    def _misdirecting(self, titles: Iterable[str], namespace: str) -> Iterator[str]:
        """Those that name a Service which there is not, or a port that it has not."""
        for title in titles if self._services else ():
            held = self.of(title)
            text = REMARK.sub("", "\n".join(held.values())[:MAX_WORDS])
            for name, of, port in (*_ADDRESS.findall(text), *_pairs(held, text)):
                is_other = name in _ITSELF or of not in ("", namespace)
                if is_other or _SELDOM_NEEDED.search(name):
                    continue
                ports = self._services.get(name)
                if ports is None or (ports and port and int(port) not in ports):
                    yield title

    def _used_by(self, told: Told) -> list[str]:
        return sorted({thing for it in told.made for thing in used_by(it)} & self._raw.keys())


def _pairs(held: Mapping[str, str], text: str) -> Iterator[tuple[str, str, str]]:
    """Hosts and ports that stand beside each other, in the form of an address."""
    for it in filter(None, map(_TO.fullmatch, held)):
        port = held.get(f"{it[1]}_PORT", "")
        is_sure = port.isdecimal() or (not port and _STORES.search(it[1]))
        if _NAME.fullmatch(held[it[0]]) and is_sure:
            yield held[it[0]], "", port
    yield from ((name, "", port) for name, port in _PAIR.findall(text))


def _texts(parts: Iterable[msgspec.Raw]) -> Mapping[str, str]:
    """Each file; of what is no text, something that only says that it is there."""
    held: dict[str, str] = {}
    for raw in filter(None, parts):
        with suppress(msgspec.DecodeError):
            held |= msgspec.json.decode(raw, type=dict[str, str] | None) or {}
    return held


def _is_sound(held: Mapping[str, str]) -> bool:
    """Whether all of it can be read, and says everything once."""
    found: list[object] = []
    for key, text in held.items():
        if len(text) > MAX_WORDS:
            continue
        told = reads(key, text)
        if told is None:
            return False
        found += told
    return not names_twice(found)


def _lacks_host(held: Mapping[str, str]) -> bool:
    """Whether it gives the port of something, and an empty host."""
    addresses = (it for it in map(_TO.fullmatch, held) if it and not held[it[0]].strip())
    return any(held.get(f"{it[1]}_PORT") and not _SELDOM_NEEDED.search(it[1]) for it in addresses)
