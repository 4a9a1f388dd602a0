"""The permissions that ``[secrets]`` needs, and the secrets that must not enter an image."""

import re
from collections.abc import Callable, Iterator
from urllib.parse import parse_qsl

import msgspec

from engine.config.loader import EngineSettings, SecretUse
from engine.core.aws.secret_references import SecretReference
from engine.core.codec import Malformed
from engine.core.redaction import redact_output
from engine.core.redaction.names import holds_credential, is_secret_name
from engine.core.redaction.rules import credentials_in
from engine.migrations.settings import standard_names
from engine.outputs.notify.secrets import required_secrets, variable_of
from infra.account_facts import Statement
from infra.target import AwsClient

_USES: dict[str, tuple[SecretUse, ...]] = {
    "engine": ("notify", "llm", "mcp", "ingest"),
    "actuator": ("checks",),
    "agent": ("ingest",),
}
_ACTIONS = {"secretsmanager": "secretsmanager:GetSecretValue", "ssm": "ssm:GetParameter"}

_FILE, _LITERAL = "names a local file with a secret", "contains a secret"
_REFER = "with a reference in [secrets]"
_FORBIDDEN = {
    r"notify\.webhook": f"{_LITERAL}. Set webhook = true, {_REFER} for WEBHOOK_URL",
    r"notify\.ntfy": f"{_LITERAL}. Set ntfy = true, {_REFER} for NTFY_URL",
    r"handover\.webhook": f"{_LITERAL}. Use webhook = true in [notify], {_REFER} for WEBHOOK_URL",
    r"llm\.key_file": f"{_FILE}. Use key_variable, {_REFER}",
    r"ingest\.token_file": f"{_FILE}. Use token_variable, {_REFER}",
    r"ingest\.key": f"{_FILE}. Remove key and certificate",
    r"checks\.datastore\..*\.password_file": f"{_FILE}. Use password_env, {_REFER}",
    r"checks\.flow\[\d+\]\.secrets\..*\.file": f"{_FILE}. Use env, {_REFER}",
    r"(prometheus|resources).*\.(token|password)_file": (
        f"{_FILE}, which [secrets] cannot replace. Remove the entry, or use an address without a login"
    ),
}
"""The problem with any text in a setting, by the pattern of the setting's path."""
_FREE_FORM = re.compile(r"\.(headers|form|json|extra_body|tools|parameters)[.\[]")
"""Matches a path below which the user chooses the keys, so that a key can announce a secret."""
_PLACEHOLDER = re.compile(r"\$\{\w+\}")


def secret_statements(
    settings: EngineSettings, client: Callable[[str], AwsClient]
) -> dict[str, list[Statement]]:
    """Return the IAM statements of ``engine``, ``actuator`` and ``agent``. No value is read.

    Raises:
        Malformed: A secret is missing, cannot be described, or is not in the region of ``client``.
    """
    granted = {
        name: _statements(name, it, client) for name, it in settings.secret_references().items()
    }
    found: dict[str, list[Statement]] = {}
    for component, uses in _USES.items():
        own = found[component] = []
        for name in sorted(settings.secret_references(*uses)):
            own += [it for it in granted[name] if it not in own]
    return found


def _statements(
    variable: str, reference: SecretReference, client: Callable[[str], AwsClient]
) -> list[Statement]:
    from engine.core.aws.clients import AWS_ERRORS, error_code

    subject, service = f"[secrets] {variable} refers to {reference.text}", client(reference.service)
    region = service.meta.region_name
    if reference.region not in ("", region):
        raise Malformed(f"{subject} in {reference.region}. Use the ARN of a copy in {region}")
    try:
        describe = _describe_parameter if reference.service == "ssm" else _describe_secret
        arn, key_id = describe(service, reference.identifier)
        is_default_key = not key_id or "alias/aws/" in key_id
        key = None if is_default_key else client("kms").describe_key(KeyId=key_id)["KeyMetadata"]
    except AWS_ERRORS as error:
        operation = getattr(error, "operation_name", "the request")
        raise Malformed(
            f"{subject}, for which {operation} failed ({error_code(error)}). "
            "Check your AWS credentials and permissions"
        ) from None
    if not arn:
        raise Malformed(f"{subject}, which is not in {region}. Create it, or correct the reference")
    read = {"Effect": "Allow", "Action": [_ACTIONS[reference.service]], "Resource": [arn]}
    if key is None or key.get("KeyManager") == "AWS":
        return [read]
    via = {"StringEquals": {"kms:ViaService": f"{reference.service}.{region}.amazonaws.com"}}
    return [
        read,
        {"Effect": "Allow", "Action": ["kms:Decrypt"], "Resource": [key["Arn"]], "Condition": via},
    ]


def _describe_secret(service: AwsClient, identifier: str) -> tuple[str, str]:
    """Return the ARN and the KMS key of a secret. Both are empty if the secret does not exist."""
    try:
        found = service.describe_secret(SecretId=identifier)
    except service.exceptions.ResourceNotFoundException:
        return "", ""
    return ("", "") if found.get("DeletedDate") else (found["ARN"], found.get("KmsKeyId", ""))


def _describe_parameter(service: AwsClient, identifier: str) -> tuple[str, str]:
    """Return the ARN and the KMS key of a parameter. Both are empty if it does not exist."""
    # The names db and /db have the same ARN.
    path = identifier.rpartition(":parameter")[2].removeprefix("/")
    names = [f"/{path}"] if "/" in path else [f"/{path}", path]
    filters = [{"Key": "Name", "Option": "Equals", "Values": names}]
    for page in service.get_paginator("describe_parameters").paginate(ParameterFilters=filters):
        for found in page["Parameters"]:
            if identifier in (found["Name"], found["ARN"]):
                return found["ARN"], found.get("KeyId", "")
    return "", ""


def secret_problems(settings: EngineSettings) -> list[str]:
    """Return each reason against putting ``settings`` into an image, with its fix and no value."""
    needed = settings.secret_variables("checks", "llm", "mcp", "ingest")
    if settings.notify is not None:
        needed.update(map(variable_of, required_secrets(settings.notify)))
    problems = [
        f"{it} has no reference. Add it to [secrets], with the name or ARN of a secret in AWS, "
        'such as "ssm:/prod/name"'
        if re.fullmatch(r"[A-Z_][A-Z_0-9]*|[a-z_]+", it)
        # The user may have written the secret in place of its variable's name.
        else "a password_env, key_variable, token_variable or env has no reference. Add it to [secrets]"
        for it in sorted(needed - settings.secret_references().keys())
    ]
    problems += [
        f"mcp.{name}.environment passes a secret to a program. Use url and token_variable, {_REFER}"
        for name, server in settings.mcp.items()
        if any(map(is_secret_name, server.environment))
    ]
    if settings.notify and any(it.by == "ntfy" and it.to for it in settings.notify.steps):
        problems.append("notify.page names an ntfy topic, which is a secret. Remove the step's to")
    renamed = standard_names("settings")[()]
    for table, content in msgspec.to_builtins(settings).items():
        if table != "secrets":
            texts = _texts(renamed.get(table) or table, content)
            problems += [f"{path} {it}" for path, text in texts if (it := _problem(path, text))]
    return list(dict.fromkeys(problems))


def _texts(path: str, value: object) -> Iterator[tuple[str, str]]:
    """Yield each text with its path. The words of a command are one text."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _texts(f"{path}.{key}", item)
    elif isinstance(value, list | tuple):
        yield from _texts(path, " ".join(it for it in value if isinstance(it, str)))
        for index, item in enumerate(value):
            if not isinstance(item, str):
                yield from _texts(f"{path}[{index}]", item)
    elif isinstance(value, str) and value:
        yield path, value


def _problem(path: str, text: str) -> str:
    for pattern, problem in _FORBIDDEN.items():
        if re.fullmatch(pattern, path):
            return problem
    if not _has_secret(path, text):
        return ""
    if path.startswith("checks.flow"):
        return f"{_LITERAL}. Insert it as ${{name}} from the flow's secrets, {_REFER}"
    return f"{_LITERAL}. Remove the password or token from it"


def _has_secret(path: str, text: str) -> bool:
    key = path.rpartition(".")[2]
    named = [(key, text)] if _FREE_FORM.search(path) else []
    # The URL of a queue has a generated name, but grants nothing.
    urls = [text] if key == "url" else re.findall(r"\w+://(?!sqs\.)\S+", text)
    for url in urls:
        address, _, query = url.partition("?")
        route = re.sub(r"://[^/]*", "://host", address)  # AWS generates random host names.
        if re.match(r"https?://[^/]*@", address) or redact_output(route) != route:
            return True
        named += parse_qsl(query)
    if any(
        holds_credential(name, value) or name.lower() in ("authorization", "cookie", "sig")
        for name, value in named
        if not _PLACEHOLDER.search(value)
    ):
        return True
    return any(not _PLACEHOLDER.search(it) for it in credentials_in(text, with_named=True))
