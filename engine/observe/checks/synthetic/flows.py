"""The check of multi-step flows: their requests, and the evaluation of the responses. No I/O."""

import re
from collections.abc import Mapping
from html import unescape
from urllib.parse import quote, unquote, urlencode, urljoin

import msgspec

from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)
from engine.observe.checks.synthetic.expectation import BodyExpectation, json_value, parse_json
from engine.observe.checks.synthetic.placeholders import filled
from engine.observe.checks.synthetic.settings import (
    CaptureConfig,
    FlowConfig,
    StepConfig,
    origin_of,
)

USER_AGENT = "incident-commander (health check)"
"""The traffic checks recognize this name in access logs, and do not count such requests."""
MAX_CAPTURE_CHARS = 16_384
_REDIRECTS = (301, 302, 303, 307, 308)
_ELEMENT = re.compile(r"<(?:input|meta)\s[^<>]*>", re.IGNORECASE)
_ATTRIBUTE = re.compile(r"""\s([\w-]+)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>]+))""")

FAILED = Check(
    id="flow.failed",
    title="A multi-step flow fails",
    why="Users probably cannot complete the steps that the flow tests, such as signing in.",
    condition="The finding is critical if a flow (a sequence of HTTP requests in `[[checks.flow]]`) "
    "fails and then fails again 5 s later. The finding is only a warning if the flow has "
    "never succeeded with its current settings.",
    unit="step number",
    role=CheckRole.SYMPTOM,
)
CHECKS = (FAILED,)


class StepError(Exception):
    """A step has failed. The message contains no secret and no text from a response body."""


class HttpRequest(msgspec.Struct, frozen=True):
    """A request whose placeholders are filled in."""

    url: str
    method: str = "GET"
    headers: dict[str, str] = {}
    body: bytes | None = None


class HttpResponse(msgspec.Struct, frozen=True):
    """A response with its decoded body. The names of the headers are in lower case."""

    status: int
    headers: dict[str, str]
    text: str = ""
    cookies: dict[str, str] = {}
    """All cookies that the flow has received so far."""


def step_request(flow: FlowConfig, step: StepConfig, values: Mapping[str, str]) -> HttpRequest:
    """Build the request of a step from the secrets and the captured ``values``.

    Raises:
        StepError: A value would send the request to another origin.
    """
    url = _joined(flow.url, filled(step.url, {name: quote(it) for name, it in values.items()}))
    if origin_of(url) != origin_of(urljoin(flow.url, step.url)):
        raise StepError("a captured value leads to another site")
    headers: dict[str, str] = {}
    body = None
    if step.form is not None:
        body = urlencode(filled(step.form, values)).encode()
        headers["Content-Type"] = "application/x-www-form-urlencoded"
    elif step.json is not None:
        body = msgspec.json.encode(filled(step.json, values))
        headers["Content-Type"] = "application/json"
    if step.verb not in ("GET", "HEAD"):
        # Browsers send this header, and CSRF protections require it.
        headers["Origin"] = "/".join(url.partition("?")[0].split("/")[:3])
        headers["Referer"] = headers["Origin"] + "/"
    headers |= {name.title(): filled(it, values) for name, it in step.headers.items()}
    return HttpRequest(url, step.verb, headers, body)


def redirected(
    step: StepConfig, request: HttpRequest, response: HttpResponse
) -> HttpRequest | None:
    """Return the request that follows a redirect, or None if ``response`` is the step's result.

    Raises:
        StepError: The redirect leads to another origin, which must not get the flow's credentials.
    """
    location = response.headers.get("location")
    if response.status not in _REDIRECTS or response.status in step.statuses or not location:
        return None
    url = _joined(request.url, location)
    if (origin := origin_of(url)) != origin_of(request.url):
        where = "{}://{}:{}".format(*origin) if origin else "an invalid URL"
        raise StepError(
            f"it redirects to {where}, and flows do not follow redirects to another origin"
        )
    if response.status in (307, 308) or request.method == "HEAD":
        return msgspec.structs.replace(request, url=url)
    headers = {name: it for name, it in request.headers.items() if name != "Content-Type"}
    return HttpRequest(url, headers=headers)


def _joined(base: str, url: str) -> str:
    try:
        return urljoin(base, url)
    except ValueError:
        return ""


def evaluate_step(
    step: StepConfig, response: HttpResponse, values: Mapping[str, str]
) -> dict[str, str]:
    """Check the response of a step, and return the values that the step captures.

    Raises:
        StepError: The response is not as expected.
    """
    if response.status not in (step.statuses or range(200, 300)):
        expected = " or ".join(map(str, step.statuses)) or "2xx"
        raise StepError(f"HTTP status {response.status} instead of {expected}")
    if step.expect is not None:
        template = msgspec.to_builtins(step.expect)
        expect = msgspec.convert(filled(template, values), BodyExpectation)
        if mismatch := expect.mismatch(response.text):
            # A text with a filled placeholder could contain a secret.
            is_shown = mismatch.expected and expect == msgspec.convert(template, BodyExpectation)
            raise StepError(mismatch.reason + (f" ({mismatch.expected!r})" if is_shown else ""))
    captured = {name: _captured(it, response) for name, it in step.capture.items()}
    for name, value in captured.items():
        if not value.strip() or len(value) > MAX_CAPTURE_CHARS:
            raise StepError(f"the response has no value to capture as {name}")
    return captured


def _captured(capture: CaptureConfig, response: HttpResponse) -> str:
    if capture.header:
        return response.headers.get(capture.header.lower(), "")
    if capture.cookie:
        return unquote(response.cookies.get(capture.cookie, ""))
    if capture.json:
        value = json_value(parse_json(response.text), capture.json)
        if isinstance(value, int | float):
            return msgspec.json.encode(value).decode()
        return value if isinstance(value, str) else ""
    if capture.regex:
        match = re.search(capture.regex, response.text)
        return (match[1] or "") if match else ""
    for element in _ELEMENT.finditer(response.text):
        found = {name.lower(): "".join(it) for name, *it in _ATTRIBUTE.findall(element[0])}
        if found.get("name") == capture.input:
            return unescape(found.get("value") or found.get("content", ""))
    return ""


def flow_finding(
    flow: FlowConfig, service: str, number: int, reason: str, *, has_succeeded: bool
) -> CheckFinding:
    """Return the finding for a flow whose step ``number``, counted from 1, has failed."""
    step = flow.step[number - 1]
    request = f"{step.verb} {step.url.partition('?')[0]}"
    label = f"{step.name}, {request}" if step.name else request
    never = "" if has_succeeded else " The flow has never succeeded, so check its settings."
    return CheckFinding(
        check=FAILED.id,
        severity=FindingSeverity.CRITICAL if has_succeeded else FindingSeverity.WARNING,
        object=CheckedObject("flow", flow.name),
        service=service,
        summary=f"The flow {flow.name} fails at step {number} ({label}): {reason}.{never}",
        value=number,
        limit=len(flow.step),
    )
