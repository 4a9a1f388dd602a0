"""Decides whether a repository is on GitHub or GitLab, and which token belongs to it. No I/O.

A repository's URL comes from the cluster, so a token is used only for the host that it is meant for.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import urlsplit

GITHUB, GITLAB = "GitHub", "GitLab"
_URL = re.compile(
    r"(?:(?:https?|ssh|git)://(?:[\w.-]+@)?(?P<host>\w[\w.-]*)(?P<port>:\d+)?/|[\w.][\w.-]*@(?P<short>\w[\w.-]*):/?)"
    r"(?P<project>[\w~][\w.~%/-]*?)(?:\.git)?/?"
)


class RevertError(Exception):
    """A revert cannot be prepared. The message has the reason and the next step."""


@dataclass(frozen=True)
class Forge:
    """A project on GitHub or GitLab, and the token with which a pull request is opened there."""

    kind: str
    api_url: str
    project: str
    clone_url: str
    token: str = field(repr=False)


def check_url(repository: str) -> re.Match[str]:
    """Split the URL of a remote repository.

    Raises:
        RevertError: The text is not such a URL.
    """
    found = _URL.fullmatch(repository)
    if found is None or ".." in found["project"].split("/"):
        raise RevertError(f"{repository!r} is not the URL of a remote git repository")
    return found


def forge_for(repository: str, environment: Mapping[str, str], token: str = "") -> Forge | None:
    """Return the forge of ``repository`` with ``token`` or the environment's token, or None without one.

    Raises:
        RevertError: The URL is invalid, or ``token`` is given for a host that is not known.
    """
    url = check_url(repository)
    host, project = (url["host"] or url["short"]).lower(), url["project"]
    server = f"https://{host}{(url['port'] or '') if repository.startswith('https:') else ''}"

    def first(*names: str) -> str:
        return next(filter(None, (environment.get(it, "").strip() for it in names)), "")

    if host == _hostname(first("GH_HOST", "GITHUB_SERVER_URL") or "github.com"):
        usual = "https://api.github.com" if host == "github.com" else f"{server}/api/v3"
        kind, api_url = GITHUB, first("GITHUB_API_URL") or usual
        token = token or first("GH_TOKEN", "GITHUB_TOKEN")
    elif host == _hostname(first("GITLAB_HOST", "CI_SERVER_HOST") or "gitlab.com"):
        kind, api_url = GITLAB, first("CI_API_V4_URL") or f"{server}/api/v4"
        token = token or first("GITLAB_TOKEN")
    elif token:
        raise RevertError(
            f"{host} is not known as a GitHub or GitLab server. If it is one, set GH_HOST or "
            "GITLAB_HOST to that name"
        )
    else:
        return None
    if not re.fullmatch(r"[!-~]*", token):
        raise RevertError("the token must be one word of ASCII characters")
    clone_url = f"{server}/{project}.git"
    return Forge(kind, api_url.rstrip("/"), project, clone_url, token) if token else None


def _hostname(text: str) -> str:
    return urlsplit(text if "://" in text else f"//{text}").hostname or ""
