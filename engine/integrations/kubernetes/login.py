"""Explanations and fixes for errors in accessing a cluster. No I/O."""

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from engine.integrations.kubernetes.kubectl_errors import needs_login
from engine.observe.platforms.discovered import UNREACHABLE
from engine.observe.platforms.discovery_options import KubeContext

_LOGINS = {
    "aws": "aws sso login",
    "aws-iam-authenticator": "aws sso login",
    "gke-gcloud-auth-plugin": "gcloud auth login",
    "gcloud": "gcloud auth login",
    "kubelogin": "az login",
    "az": "az login",
    "doctl": "doctl auth init",
    "tsh": "tsh login",
}
"""The login command for each credential plugin that the cloud providers' tools put in a kubeconfig."""
_NO_PLUGIN = re.compile(r"exec: executable ([\w.+-]+) not found")
_NOT_YET_VALID = re.compile(r"not yet valid: current time \S+ is before")
_SLOW = re.compile(r"kubectl did not respond within \d+ s")
"""Matches Incident Commander's own timeout message."""
_FORBIDDEN = re.compile(
    r'User "([\w.@:/+-]+)" cannot \w+ resource "([\w/-]+)"(?: in API group "([\w.-]*)")?'
    r'(?: in the namespace "([\w.-]+)")?'
)
_ACCOUNT = "system:serviceaccount:"


def login_command(user: Mapping[str, Any]) -> str:
    """Return the login command for a kubeconfig ``user``, or an empty string if it is unknown."""
    program = str((user.get("exec") or {}).get("command") or "").rpartition("/")[2]
    return _LOGINS.get(program, "")


class AccessDenial(NamedTuple):
    """A kind of resource that a user is not permitted to read."""

    user: str
    kind: str
    group: str
    namespace: str
    """The namespace; empty for the whole cluster."""

    @property
    def kubectl_kind(self) -> str:
        """The kind as an argument for ``kubectl get``."""
        return f"{self.kind}.{self.group}" if self.group else self.kind


def parse_denials(stderr: str) -> tuple[AccessDenial, ...]:
    """Return all permission denials in the error output of ``kubectl``."""
    return tuple(AccessDenial(*it) for it in _FORBIDDEN.findall(stderr))


def account_namespace(user: str) -> str:
    """Return the namespace of a service account, or an empty string for a human user."""
    return user.removeprefix(_ACCOUNT).partition(":")[0] if user.startswith(_ACCOUNT) else ""


def describe_denials(refusals: Sequence[AccessDenial], context: KubeContext) -> tuple[str, str]:
    """Return a description of the denials, and the command that grants the permission."""
    kinds = ", ".join(dict.fromkeys(it.kind for it in refusals))
    user, namespace = refusals[0].user, refusals[0].namespace or context.namespace
    return f"{user} has no permission to read {kinds}", _grant(user, namespace)


def explain_kubectl_error(stderr: str, context: KubeContext) -> tuple[str, str]:
    """Return an explanation of a ``kubectl`` error, and a command that fixes or diagnoses it."""
    check_command = shlex.join(("kubectl", "--context", context.name, "get", "pods"))
    program = _NO_PLUGIN.search(stderr)
    if program:
        return (
            f"the credential plugin {program[1]} is not installed",
            f"command -v {program[1]}",
        )
    if _NOT_YET_VALID.search(stderr):
        return (
            "the cluster's certificate is not valid yet: this machine's clock is behind",
            "timedatectl",
        )
    if needs_login(stderr):
        return "your login has expired: log in again", context.login or check_command
    refused = parse_denials(stderr)
    if refused:
        return describe_denials(refused, context)
    slow = _SLOW.search(stderr)
    if slow:
        return f"{slow[0]}: it may be waiting for you to log in", context.login or check_command
    is_silent = any(word in stderr.lower() for word in UNREACHABLE)
    return ("cannot connect" if is_silent else "kubectl failed"), check_command


def _grant(user: str, namespace: str) -> str:
    """Return the admin command that grants the built-in ``view`` role, which excludes Secrets."""
    who = f"--user={user}"
    if user.startswith(_ACCOUNT):
        who = f"--serviceaccount={user.removeprefix(_ACCOUNT)}"
    binding = ("rolebinding", "incident-commander-view", "--clusterrole=view", who)
    return shlex.join(("kubectl", "create", *binding, f"--namespace={namespace}"))
