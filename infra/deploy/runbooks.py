"""Uploads the user's changed runbooks to the Bedrock knowledge base, with secrets removed."""

import json
from collections.abc import Callable, Mapping
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.io.bounded_files import STATE_BYTES
from engine.core.io.command_output import parse_json_output
from engine.llm.prompt import sanitize_text
from engine.reports.incidents.runbooks.directory import MAX_BYTES, list_runbook_files
from engine.reports.incidents.runbooks.encoding import decode_text
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.names import RUNBOOKS_PREFIX, ResourceNames

INDEX_KEY = "runbooks.json"
"""Key of the index in the archive bucket, which maps each uploaded runbook's name to its digest."""


class KnowledgeBaseTarget(NamedTuple):
    """A knowledge base, its data source and the bucket that it reads from."""

    name: str
    source: str
    bucket: str


def publish_runbooks(
    cloud: AwsAccountClient, names: ResourceNames, on_progress: Callable[[str], None]
) -> None:
    """Sync the swarm's runbooks to the environment's knowledge base, and report any failure.

    A failure does not fail the deployment, because runbook search can still use the files directly.
    """
    environment = names.environment
    if not environment.owner.knowledge_base:
        return
    settings_file = environment.settings_file
    try:
        settings, _, _ = read_settings(settings_file)
        if settings.runbooks is None:
            on_progress(
                f"knowledge base: empty until you set a directory in [runbooks] of {settings_file}"
            )
            return
        made = cloud.outputs([names.stack("Bedrock")])
        if "RunbookSourceId" not in made:
            return  # This assembly has no knowledge base.
        base = KnowledgeBaseTarget(
            made["KnowledgeBaseId"], made["RunbookSourceId"], names.archive_bucket
        )
        on_progress(
            f"knowledge base: {sync_runbooks(cloud, base, settings.runbooks.beside(settings_file))}"
        )
    except (Malformed, CloudFailed, ClientError, BotoCoreError, OSError) as error:
        on_progress(f"knowledge base: runbooks are not up to date ({error}); apply again")


def sync_runbooks(cloud: AwsAccountClient, base: KnowledgeBaseTarget, directory: Path) -> str:
    """Upload a directory's changed runbooks to the Bedrock knowledge base and return a summary.

    Raises:
        BotoCoreError, ClientError: AWS rejects a request, for example while an earlier upload is
        being indexed.
        Malformed: The directory does not exist.
        OSError: A file is unreadable.
    """
    s3 = cloud.client("s3")
    texts = {name: _redacted_text(directory / name) for name in list_runbook_files(directory).files}
    now = {name: sha256(text).hexdigest() for name, text in texts.items()}
    known = _published_digests(cloud, base.bucket)
    changed = [name for name, digest in now.items() if known.get(name) != digest]
    gone = known.keys() - now.keys()
    if not changed and not gone:
        return f"{len(now)} runbooks, unchanged"
    for name in changed:
        s3.put_object(Bucket=base.bucket, Key=RUNBOOKS_PREFIX + name, Body=texts[name])
    for name in gone:
        s3.delete_object(Bucket=base.bucket, Key=RUNBOOKS_PREFIX + name)
    cloud.client("bedrock-agent").start_ingestion_job(
        knowledgeBaseId=base.name, dataSourceId=base.source
    )
    # Write the index last, so that an interrupted sync is repeated next time.
    s3.put_object(Bucket=base.bucket, Key=INDEX_KEY, Body=json.dumps(now).encode())
    return f"{len(now)} runbooks, {len(changed)} new or changed, {len(gone)} removed"


def _redacted_text(path: Path) -> bytes:
    with path.open("rb") as file:
        return sanitize_text(decode_text(file.read(MAX_BYTES))).encode()


def _published_digests(cloud: AwsAccountClient, bucket: str) -> Mapping[str, str]:
    s3 = cloud.client("s3")
    try:
        found = parse_json_output(
            s3.get_object(Bucket=bucket, Key=INDEX_KEY)["Body"].read(STATE_BYTES)
        )
    except ClientError as error:
        if error.response.get("Error", {}).get("Code") in ("NoSuchKey", "404"):
            return {}
        raise
    except ValueError:
        return {}
    return found if isinstance(found, dict) else {}
