"""Opens a pull request on GitHub, or a merge request on GitLab."""

import json
from http import HTTPStatus
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

from engine.core.net.tls_client import system_context
from engine.observe.changes.revert.forges import GITHUB, Forge, RevertError

TIMEOUT_S = 30
MAX_RESPONSE_BYTES = 4 << 20


def open_pull_request(forge: Forge, branch: str, base: str, title: str, body: str) -> str:
    """Return the URL of the open pull request from ``branch`` into ``base``, creating it if needed.

    Raises:
        RevertError: The server cannot be reached or rejects the request.
    """
    if forge.kind == GITHUB:
        url, link = f"{forge.api_url}/repos/{forge.project}/pulls", "html_url"
        query = {"state": "open", "head": f"{forge.project.partition('/')[0]}:{branch}"}
        new = {"title": title, "body": body, "head": branch, "base": base}
    else:
        project = quote(forge.project, safe="")
        url, link = f"{forge.api_url}/projects/{project}/merge_requests", "web_url"
        query = {"state": "opened", "source_branch": branch}
        new = {"title": title, "description": body, "source_branch": branch, "target_branch": base}
    try:
        existing = _call(forge, f"{url}?{urlencode(query)}")
        return str((existing[0] if existing else _call(forge, url, new))[link])
    except HTTPError as error:
        denied = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
        hint = "; the token must be allowed to write pull requests" if error.code in denied else ""
        reason = f"{forge.kind} answered with HTTP {error.code}{hint}"
        error.close()
    except (OSError, HTTPException) as error:
        reason = f"{forge.kind} cannot be reached: {error}"
    except ValueError, LookupError, TypeError:
        reason = f"the answer of {forge.api_url} cannot be understood"
    raise RevertError(f"{reason}. The branch {branch} is pushed; open the pull request from it")


def _call(forge: Forge, url: str, body: object = None) -> Any:  # noqa: ANN401 - JSON.
    if not url.startswith(("https://", "http://")):
        raise ValueError(url)
    data = None if body is None else json.dumps(body).encode()
    request = Request(url, data, {"Content-Type": "application/json"})  # noqa: S310 - Checked above.
    request.add_unredirected_header("Authorization", f"Bearer {forge.token}")
    with urlopen(request, timeout=TIMEOUT_S, context=system_context()) as response:  # noqa: S310
        return json.loads(response.read(MAX_RESPONSE_BYTES))
