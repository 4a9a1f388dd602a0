"""Reads a CDK cloud assembly: its digest, its stacks and their dependency order.

An assembly is never modified, so a deployment applies exactly what was planned and a rollback
restores exactly what was good. The last known good assembly is stored in the CDK's bucket, so that
any machine can roll back to it.
"""

import gzip
import hashlib
import io
import tarfile
import zlib
from pathlib import Path
from typing import Any

import msgspec
from botocore.exceptions import BotoCoreError, ClientError

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.command_output import parse_json_output
from engine.core.io.files import atomic_directory
from infra.target import AwsClient

MAX_ARCHIVE_BYTES = 256 << 20
"""Maximum size of an assembly, packed or unpacked.

It holds templates and Lambda code, for which AWS has about the same limit.
"""
MAX_FILE_BYTES = 16 << 20
"""Maximum size of a JSON file.

CloudFormation limits templates to 1 MB, but the CDK's own files are larger.
"""
VOLATILE = frozenset({"validation-report.json", ".cache"})
"""Files that the CDK CLI writes when it reads an assembly. They are left out of the digest."""


class AssemblyStack(msgspec.Struct, frozen=True):
    """One stack in a cloud assembly."""

    name: str
    template: Path
    after: tuple[str, ...]
    """The names of the stacks that this stack depends on."""
    protected: bool = False
    """Whether the stack has termination protection."""


class KnownGoodRecord(msgspec.Struct, frozen=True):
    """The account's record of the last known good deployment."""

    run: int
    assembly: str
    build: str
    at_ms: int


def assembly_digest(directory: Path) -> str:
    """Return the hexadecimal SHA-256 digest of an assembly's files."""
    digest = hashlib.sha256()
    for path in sorted(directory.rglob("*")):
        if path.is_file() and path.relative_to(directory).parts[0] not in VOLATILE:
            digest.update(str(path.relative_to(directory)).encode() + b"\0")
            digest.update(hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def stacks_of(directory: Path) -> list[AssemblyStack]:
    """Return the stacks of an assembly, dependencies first.

    Raises:
        Malformed: The directory is not a valid assembly. The message names the file.
    """
    artifacts = _read_json(directory / "manifest.json").get("artifacts", {})
    stacks: dict[str, tuple[AssemblyStack, list[str]]] = {}
    try:
        for key, artifact in artifacts.items():
            if artifact.get("type") != "aws:cloudformation:stack":
                continue
            properties = artifact["properties"]
            needs = [
                name
                for name in artifact.get("dependencies", ())
                if artifacts.get(name, {}).get("type") == "aws:cloudformation:stack"
            ]
            name = _stack_name(artifacts, key)
            template = directory / properties["templateFile"]
            protected = bool(properties.get("terminationProtection"))
            after = tuple(_stack_name(artifacts, need) for need in needs)
            stacks[key] = AssemblyStack(name, template, after, protected), needs
    except (KeyError, TypeError, AttributeError) as error:
        raise Malformed(
            f"{directory / 'manifest.json'}: not a valid cloud assembly: {error!r}"
        ) from None
    if not stacks:
        raise Malformed(
            f"{directory / 'manifest.json'}: the assembly contains no stack; synthesise it again"
        )
    return [
        stacks[key][0]
        for key in _topological_order({key: needs for key, (_, needs) in stacks.items()})
    ]


def _stack_name(artifacts: dict[str, Any], key: str) -> str:
    return str(artifacts[key]["properties"].get("stackName", key))


def _topological_order(needs: dict[str, list[str]]) -> list[str]:
    """Sort keys topologically, dependencies first (Kahn 1962). Ties are sorted by name."""
    placed: list[str] = []
    while len(placed) < len(needs):
        free = sorted(
            key
            for key, wanted in needs.items()
            if key not in placed and all(name in placed or name not in needs for name in wanted)
        )
        if not free:
            raise Malformed(
                f"the stacks {', '.join(sorted(set(needs) - set(placed)))} depend on each other"
            )
        placed += free
    return placed


def template_of(stack: AssemblyStack) -> dict[str, Any]:
    """Read a stack's CloudFormation template.

    Raises:
        Malformed: The template is unreadable.
    """
    return _read_json(stack.template)


def build_of(directory: Path) -> str:
    """Return the build identifier that an assembly's tasks or functions report, or ``""`` if none does.

    Raises:
        Malformed: The directory is not a valid assembly.
    """
    for stack in stacks_of(directory):
        for resource in template_of(stack).get("Resources", {}).values():
            for container in resource.get("Properties", {}).get("ContainerDefinitions", ()):
                for variable in container.get("Environment", ()):
                    if variable["Name"] == "IC_BUILD":
                        return str(variable["Value"])
            if resource.get("Type") == "AWS::Lambda::Function":
                settings = resource.get("Properties", {}).get("Environment", {})
                build = settings.get("Variables", {}).get("BUILD")
                if isinstance(build, str):
                    return build
    return ""


def _read_json(path: Path) -> dict[str, Any]:
    try:
        found = parse_json_output(read_bounded_bytes(path, MAX_FILE_BYTES, "synthesise it again"))
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}") from None
    except (ValueError, RecursionError) as error:
        raise Malformed(f"{path}: {error}") from None
    if not isinstance(found, dict):
        raise Malformed(f"{path}: not a JSON object")
    return found


# --- the copy in S3 -------------------------------------------------------------------------------


def upload_known_good(
    s3: AwsClient, bucket: str, prefix: str, directory: Path, good: KnownGoodRecord
) -> None:
    """Upload an assembly to S3 and record it as the last known good one.

    Raises:
        ClientError: The bucket is not writable.
    """
    key = f"{prefix}/{good.assembly}.tar.gz"
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.add(directory, arcname=".")
    s3.put_object(Bucket=bucket, Key=key, Body=archive.getvalue())
    s3.put_object(Bucket=bucket, Key=f"{prefix}/good.json", Body=msgspec.json.encode(good))


def read_known_good(s3: AwsClient, bucket: str, prefix: str) -> KnownGoodRecord | None:
    """Return the account's record of the last known good deployment, or None if there is none.

    Raises:
        Malformed: The record is invalid.
        ClientError: The bucket is not readable.
    """
    try:
        body = s3.get_object(Bucket=bucket, Key=f"{prefix}/good.json")["Body"].read(1 << 16)
    except ClientError as error:
        if error.response["Error"]["Code"] in ("NoSuchKey", "404"):
            return None
        raise
    try:
        return msgspec.json.decode(body, type=KnownGoodRecord)
    except msgspec.DecodeError as error:
        raise Malformed(f"s3://{bucket}/{prefix}/good.json: {error}") from None


def download_known_good(
    s3: AwsClient, bucket: str, prefix: str, good: KnownGoodRecord, directory: Path
) -> None:
    """Download a CDK assembly from S3 into the given directory, which must not exist yet.

    Raises:
        Malformed: The archive is unreadable, too large, or does not match its recorded digest.
    """
    where = f"s3://{bucket}/{prefix}/{good.assembly}.tar.gz"
    with atomic_directory(directory) as scratch:
        try:
            body = s3.get_object(Bucket=bucket, Key=f"{prefix}/{good.assembly}.tar.gz")["Body"]
            data = body.read(MAX_ARCHIVE_BYTES + 1)
            if len(data) > MAX_ARCHIVE_BYTES:
                raise Malformed(f"{where}: larger than {MAX_ARCHIVE_BYTES} bytes")
            with gzip.GzipFile(fileobj=io.BytesIO(data)) as packed:
                data = packed.read(MAX_ARCHIVE_BYTES + 1)
            if len(data) > MAX_ARCHIVE_BYTES:
                raise Malformed(f"{where}: larger than {MAX_ARCHIVE_BYTES} bytes when unpacked")
            with tarfile.open(fileobj=io.BytesIO(data), mode="r:") as tar:
                _unpack(tar, scratch)
        except (
            ClientError,
            BotoCoreError,
            tarfile.TarError,
            OSError,
            EOFError,
            zlib.error,
        ) as error:
            raise Malformed(f"{where}: {error}") from None
        found = assembly_digest(scratch)
        if found != good.assembly:
            raise Malformed(f"{where}: its digest is {found[:12]}, not {good.assembly[:12]}")


def _unpack(tar: tarfile.TarFile, directory: Path) -> None:
    """Extract an archive safely: no paths or links outside the target directory, and no device files."""
    if hasattr(tarfile, "data_filter"):
        tar.extractall(directory, filter="data")
        return
    # The Python in Debian 12 predates the ``data`` filter.
    for member in tar:
        name = Path(member.name)
        if name.is_absolute() or ".." in name.parts or not (member.isfile() or member.isdir()):
            raise tarfile.TarError(
                f"{member.name!r} is not a file or directory inside the assembly"
            )
        tar.extract(member, directory, set_attrs=False)
        if member.isfile():
            (directory / name).chmod(0o600 | member.mode & 0o755)
