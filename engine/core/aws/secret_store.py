"""The secrets that this process fetches from AWS. Their values exist only in its memory."""

import asyncio
import threading
from collections.abc import Callable, Collection, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

import msgspec
import structlog

from engine.core.aws.secret_references import SecretReference, parse_references
from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml

REFRESH_S = 600.0
FIRST_RETRY_S, MAX_RETRY_S = 2.0, 60.0
FIRST_FETCH_TIMEOUT_S = 15.0

log = structlog.get_logger()
_CLIENT_LOCK = threading.Lock()


@lru_cache(maxsize=16)
def _client(service: str, region: str, profile: str) -> Any:  # noqa: ANN401 - A boto3 client.
    from engine.core.aws.clients import client_config, new_session

    return new_session(profile, region).client(service, config=client_config(attempts=1))


def fetch_secret(reference: SecretReference) -> str:
    """Return the current value of a secret. Blocks.

    Raises:
        Malformed: AWS returned no usable value. The message has only the reason.
    """
    from engine.core.aws.clients import AWS_ERRORS, error_code

    try:
        with _CLIENT_LOCK:
            client = _client(reference.service, reference.region, reference.profile)
        if reference.service == "ssm":
            response = client.get_parameter(Name=reference.identifier, WithDecryption=True)
            value = response["Parameter"]["Value"]
        else:
            value = client.get_secret_value(SecretId=reference.identifier).get("SecretString")
    except AWS_ERRORS as error:
        _client.cache_clear()  # A client never looks for other credentials.
        detail = (getattr(error, "response", None) or {}).get("Error", {}).get("Message")
        raise Malformed(error_code(error) + (f": {detail[:400]}" if detail else "")) from None
    if value and reference.json_key:
        try:
            value = msgspec.json.decode(value, type=dict[str, object])[reference.json_key]
        except msgspec.DecodeError, KeyError:
            raise Malformed("the value is not a JSON object with that key") from None
    if type(value) not in (str, int) or not str(value).strip():
        raise Malformed("the value is empty or is not text")
    return str(value).rstrip("\r\n")


class _CachedSecret:
    """One secret, with the thread that refreshes it. The last value outlasts a failed refresh."""

    def __init__(self, reference: SecretReference, fetch: Callable[[SecretReference], str]) -> None:
        self.value = ""
        self.reason = "AWS has not responded yet"
        self.attempted, self.closed = threading.Event(), threading.Event()
        threading.Thread(target=self._refresh, args=(reference, fetch), daemon=True).start()

    def _refresh(self, reference: SecretReference, fetch: Callable[[SecretReference], str]) -> None:
        delay_s, retry_s = 0.0, FIRST_RETRY_S
        while not self.closed.wait(delay_s):
            try:
                self.value = fetch(reference)
                delay_s, retry_s = REFRESH_S, FIRST_RETRY_S
            except Exception as error:
                # The message of an unexpected error may quote the response.
                self.reason = str(error) if isinstance(error, Malformed) else type(error).__name__
                if self.value and retry_s == FIRST_RETRY_S:  # Otherwise the reader reports it.
                    log.warning("secret_not_refreshed", reference=reference.text, why=self.reason)
                delay_s, retry_s = retry_s, min(2 * retry_s, MAX_RETRY_S)
            self.attempted.set()


class _Region(msgspec.Struct, frozen=True):
    region: str = ""
    profile: str = ""


class _Tables(msgspec.Struct, frozen=True):
    secrets: dict[str, str] = {}
    aws: tuple[_Region, ...] = ()


class SecretStore:
    """Variables whose values come from AWS. Each is fetched on first use, and then kept current."""

    def __init__(self, fetch: Callable[[SecretReference], str] = fetch_secret) -> None:
        self.profile = ""
        """The AWS profile of the settings that ``add_from_file`` has read."""
        self._fetch = fetch
        self._references: dict[str, SecretReference] = {}
        self._cached: dict[SecretReference, _CachedSecret] = {}
        self._lock = threading.Lock()

    def __contains__(self, variable: str) -> bool:
        return variable in self._references

    def add(self, references: Mapping[str, SecretReference]) -> None:
        """Let this process read the given variables."""
        with self._lock:
            self._references |= references
            for replaced in self._cached.keys() - self._references.values():
                self._cached.pop(replaced).closed.set()

    def add_from_file(self, settings_file: Path, variables: Collection[str]) -> None:
        """Add those of ``variables`` that a settings file has references for, if the file exists.

        Raises:
            Malformed: The file or a reference is invalid.
        """
        try:
            tables = msgspec.convert(read_toml(settings_file), _Tables)
            first = next(iter(tables.aws), _Region())
            references = parse_references(tables.secrets, first.region, first.profile)
        except FileNotFoundError:
            return
        except (OSError, ValueError) as error:
            raise Malformed(f"{settings_file}: {error}") from None
        self.profile = first.profile
        self.add({name: it for name, it in references.items() if name in variables})

    def clear(self) -> None:
        """Forget all references and values, and stop refreshing them."""
        self._references, self.profile = {}, ""
        self.add({})

    def read(self, variable: str) -> str:
        """Return the value of ``variable``, or an empty string if it has no reference.

        Only a caller outside the event loop waits for the first fetch.

        Raises:
            Malformed: No fetch has succeeded yet. The message has the reference and the reason.
        """
        if variable not in self:
            return ""
        secret = self._secret(variable)
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            secret.attempted.wait(FIRST_FETCH_TIMEOUT_S)
        if not secret.value:
            raise Malformed(f"cannot read {self._references[variable].text} ({secret.reason})")
        return secret.value

    async def prefetch(self, *variables: str, timeout_s: float = FIRST_FETCH_TIMEOUT_S) -> None:
        """Wait until the first fetch of each variable with a reference has succeeded or failed."""
        secrets = [self._secret(it) for it in variables if it in self]
        for _ in range(round(timeout_s * 20)):  # A waiting thread could not be cancelled.
            if all(it.attempted.is_set() for it in secrets):
                return
            await asyncio.sleep(1 / 20)

    def _secret(self, variable: str) -> _CachedSecret:
        with self._lock:
            reference = self._references[variable]
            if reference not in self._cached:
                self._cached[reference] = _CachedSecret(reference, self._fetch)
            return self._cached[reference]


AWS_SECRETS = SecretStore()
"""This process's store. It takes precedence over ``os.environ``, and no child inherits it."""
