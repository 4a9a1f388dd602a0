"""Short quotations of Kubernetes' own reasons, for the detail of a finding. No I/O.

A message can contain text from a program, a registry or a user. A quotation therefore consists only
of phrases that Kubernetes itself writes, of numbers and of valid names.
"""

import re
from collections.abc import Iterable

from engine.integrations.kubernetes.diagnosis.messages import (
    MAX_CHARACTERS,
    UnschedulableReason,
    unschedulable_clauses,
)
from engine.integrations.kubernetes.diagnosis.state import Pod

MAX_NAMES = 3
"""Number of labels or resources that one quotation lists."""
_NAME = re.compile(r"[A-Za-z0-9_][\w./-]{0,62}", re.ASCII)
_SCHEDULER_WORDS = re.compile(
    r"(?:(?:\d{1,6}|node\(s\)|didn't|did|not|match|satisfy|tolerate|had|have|were|the|that|for"
    r"|existing|[Pp]od(?:'s|s)?|node|affinity(?:/selector|/anti-affinity)?|anti-affinity|selector"
    r"|rules|topology|spread|constraints|untolerated|taints?|taint\(s\)|unschedulable|free|ports"
    r"|requested|volume|conflict|Too|many)(?: |$))+"
)
_TAINT = re.compile(r" ?\{([\w./-]{1,63}): ?[\w.-]{0,63}\}", re.ASCII)
_RESOURCES = re.compile(r"(must specify|limited:) ((?:[\w./-]{1,63}(?:=[\w.]{1,20})?,?){1,20})")
_PROBE = re.compile(r"(Liveness|Readiness|Startup) probe (?:failed|errored)")
_PROBE_RESULT = re.compile(
    r"HTTP probe failed with statuscode: \d{3}|connection refused|connection reset by peer"
    r"|server gave HTTP response to HTTPS client|malformed HTTP response|no route to host"
    r"|executable file not found"
)
_PULL_RESULT = re.compile(
    r"manifest unknown|no such host|pull access denied|toomanyrequests|no matching manifest"
    r"|certificate signed by unknown authority|401 Unauthorized|403 Forbidden|i/o timeout"
    r"|(?<=: )not found"
)
_START_RESULT = re.compile(
    r"executable file not found|exec format error|runAsNonRoot|permission denied"
    r"|no such file or directory"
)
_REFUSAL = re.compile(
    r'violates PodSecurity "(?:baseline|restricted)|'
    r'admission webhook "[a-z0-9.-]{1,100}" denied the request|'
    r"(?:maximum|minimum) (?:cpu|memory) usage per (?:Container|Pod) is \d[\w.]{0,15}\b"
)
_FORBIDDEN = re.compile(
    r'"system:serviceaccount:[a-z0-9-]{1,63}:([a-z0-9.-]{1,253})" cannot '
    r'(get|list|watch|create|update|patch|delete) resource "([a-z/]{1,63})"'
)


def joined(*parts: str) -> str:
    """Join the parts of a finding's detail, leaving out the empty ones."""
    return "; ".join(filter(None, parts))


def valid_name(text: object) -> str:
    """Return ``text`` if it is a valid name of a label, key or port, or else ``?``."""
    return str(text) if _NAME.fullmatch(str(text)) else "?"


def labels_text(labels: Iterable[tuple[str, object]]) -> str:
    """Return the first few labels in the form ``app=orders,tier=web``."""
    shown = sorted(labels)[:MAX_NAMES]
    return ",".join(f"{valid_name(key)}={valid_name(it) if it else ''}" for key, it in shown)


def scheduler_reason(message: str, reason: UnschedulableReason) -> str:
    """Return the clause of a scheduler's message that gives ``reason`` for the most nodes, or ""."""
    clauses = [it for it in unschedulable_clauses(message) if it.reason is reason]
    text = max(clauses, key=lambda it: it.nodes).text.strip(" .") if clauses else ""
    taint = _TAINT.search(text)
    if not _SCHEDULER_WORDS.fullmatch(text := _TAINT.sub("", text)):
        return ""
    return f"{text} {taint[1]}" if taint else text


def constraint_field(pod: Pod, clause: str) -> str:
    """Return the field of a pod that the scheduler's ``clause`` is about, or ""."""
    affinity = pod.spec.affinity or {}
    if "taint" in clause:
        return "spec.tolerations"
    if "topology spread" in clause:
        return "spec.topologySpreadConstraints"
    if "anti-affinity" in clause or "pod affinity" in clause:
        kinds = ("podAntiAffinity", "podAffinity")
        return ", ".join(f"spec.affinity.{it}" for it in kinds if affinity.get(it))
    selector = labels_text(pod.spec.node_selector.items())
    fields = (
        selector and f"spec.nodeSelector {selector}",
        "spec.affinity.nodeAffinity" if affinity.get("nodeAffinity") else "",
    )
    return ", ".join(filter(None, fields))


def quota_reason(message: str) -> str:
    """Return the resources that a quota's rejection names, such as ``limited: pods=3``, or ""."""
    found = _RESOURCES.search(message[:MAX_CHARACTERS])
    return f"{found[1]} {','.join(found[2].strip(',.').split(',')[:MAX_NAMES])}" if found else ""


def refusal_reason(message: str) -> str:
    """Return the policy, webhook or limit that rejects a pod according to ``message``, or ""."""
    return _first(_REFUSAL, message).replace('"', "")


def probe_reason(messages: Iterable[str]) -> str:
    """Return the probe that fails, with its result, such as ``livenessProbe: connection refused``.

    A probe that restarts the container is preferred to the readiness probe.
    """
    failed = [(found[1], it) for it in messages if (found := _PROBE.match(it))]
    if not failed:
        return ""
    probe, message = min(failed, key=lambda it: it[0] == "Readiness")
    return ": ".join(filter(None, (f"{probe.lower()}Probe", _first(_PROBE_RESULT, message))))


def pull_reason(message: str) -> str:
    """Return why an image cannot be pulled, or ""."""
    return _first(_PULL_RESULT, message)


def start_reason(message: str) -> str:
    """Return why a container cannot be started, or ""."""
    return _first(_START_RESULT, message)


def denied_request(message: str, account: str) -> str:
    """Return the request that the API server denied to ``account``, such as ``cannot list pods``."""
    found = _FORBIDDEN.search(message[-MAX_CHARACTERS:].replace('\\"', '"'))
    return f"cannot {found[2]} {found[3]}" if found and found[1] == account else ""


def _first(pattern: re.Pattern[str], message: str) -> str:
    found = pattern.search(message[:MAX_CHARACTERS])
    return found[0] if found else ""
