"""Stores the last known good assembly locally and in S3, so that any machine can roll back."""

import os
from collections.abc import Callable

import msgspec

from infra.deploy.assembly import (
    KnownGoodRecord,
    download_known_good,
    read_known_good,
    upload_known_good,
)
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.journal import (
    DeployJournalLine,
    DeployRunDirectory,
    DeployRunStore,
    write_durably,
)
from infra.deploy.report import read_report
from infra.deploy.run import (
    AnyDeployEvent,
    AssemblySynthesised,
    BakeCompleted,
    DeployHealthChecked,
    DeployKind,
    DeployPlanned,
    DeployRunState,
    DeployStarted,
    DeployStepSucceeded,
    PreflightCompleted,
)
from infra.target import AwsClient

TOOLKIT_STACK = "CDKToolkit"


class KnownGoodStore:
    """The last known good deployment of one environment."""

    def __init__(self, cloud: AwsAccountClient, shelf: DeployRunStore) -> None:
        self._cloud = cloud
        self._shelf = shelf

    @property
    def bucket(self) -> str:
        """The name of the CDK's bucket, or ``""`` if the account is not bootstrapped."""
        return self._cloud.outputs([TOOLKIT_STACK]).get("BucketName", "")

    @property
    def prefix(self) -> str:
        """The key prefix of this environment's objects in the bucket."""
        return f"incident-commander/{self._shelf.environment}"

    @property
    def _s3(self) -> AwsClient:
        return self._cloud.client("s3")

    def find(self, target: str, on_progress: Callable[[str], None]) -> int:
        """Return the sequence number of the last known good deployment, or 0 if there is none.

        Its CDK assembly is downloaded from S3 if this machine does not have it.

        Raises:
            Malformed: The record in S3 or on this machine is invalid.
            ClientError: AWS cannot be queried.
        """
        local = self._shelf.good()
        bucket = self.bucket
        record = read_known_good(self._s3, bucket, self.prefix) if bucket else None
        if record is None:
            return local
        if local and self._shelf.directory(local).run().assembly == record.assembly:
            return local
        directory = self._shelf.new(min_number=record.run)
        on_progress(f"downloading the known good assembly of run {record.run} from S3")
        download_known_good(self._s3, bucket, self.prefix, record, directory.assembly)
        _import_run(directory, record, self._shelf.environment, target)
        self._shelf.keep(directory.run())
        return directory.number

    def keep(self, run: DeployRunState, directory: DeployRunDirectory, now_ms: int) -> None:
        """Record the given deployment as the last known good one, first in S3 and then locally.

        Raises:
            ClientError: The upload failed.
            OSError: The local write failed.
        """
        record = KnownGoodRecord(run.number, run.assembly, run.build, now_ms)
        if bucket := self.bucket:
            upload_known_good(self._s3, bucket, self.prefix, directory.assembly, record)
        self._shelf.keep(run)
        # This run's measured latencies become the baseline for the next run.
        if (report := read_report(self._shelf)) is not None and report.build == run.build:
            write_durably(self._shelf.baseline, msgspec.json.encode(report.measured_ms))

    def forget(self) -> None:
        """Delete the record of the last known good deployment, after the environment is destroyed."""
        if bucket := self.bucket:
            self._s3.delete_object(Bucket=bucket, Key=f"{self.prefix}/good.json")
        self._shelf.forget()


def _import_run(
    directory: DeployRunDirectory, record: KnownGoodRecord, environment: str, target: str
) -> None:
    """Write a minimal local journal for a deployment that was made from another machine."""
    began = DeployStarted(
        number=directory.number,
        kind=DeployKind.APPLY,
        environment=environment,
        target=target,
        build=record.build,
        needs_approval=False,
        needs_name=False,
        bake_s=0,
    )
    events: list[AnyDeployEvent] = [
        began,
        PreflightCompleted(()),
        AssemblySynthesised(record.assembly),
        DeployPlanned("", 0, (), 0),
        DeployStepSucceeded(),
        DeployHealthChecked(()),
        BakeCompleted(),
    ]
    for event in events:
        directory.append(DeployJournalLine(record.at_ms, os.getpid(), event))
