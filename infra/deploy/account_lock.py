"""A lock that allows only one deployment at a time in an account, across all machines.

The lock is an object in the CDK's S3 bucket, created with ``If-None-Match: *`` and renewed during
the run. A stale lock is taken over by its ETag (``If-Match``). Its age comes from S3's own clock
(``Date`` minus ``LastModified``), so clock skew between machines does not matter.
"""

import os
import threading
from collections.abc import Generator
from contextlib import contextmanager
from email.utils import parsedate_to_datetime
from pathlib import Path

import msgspec
from botocore.exceptions import BotoCoreError, ClientError

from infra.deploy.local_lock import DeployLockHeld, DeployLockHolder, describe_holder, read_holder
from infra.target import AwsClient

STALE_S = 90.0
RENEW_S = 20.0


class AccountLock:
    """The deployment lock of one environment in its AWS account.

    ``lost`` is set when a renewal fails and another process may hold the lock. The holder must not
    start any new step after that.
    """

    def __init__(
        self,
        s3: AwsClient,
        bucket: str,
        key: str,
        holder: DeployLockHolder,
        *,
        stale_s: float | None = None,
        renew_s: float = RENEW_S,
    ) -> None:
        self._stale_s = STALE_S if stale_s is None else stale_s
        self._renew_s = renew_s
        self._s3 = s3
        self._bucket = bucket
        self._key = key
        self._holder = holder
        self._etag = ""
        self._over = threading.Event()
        self.lost = threading.Event()

    @contextmanager
    def held(self) -> Generator[AccountLock]:
        """Hold the lock inside the context, renewing it from a background thread.

        Raises:
            DeployLockHeld: Another process holds the lock.
            ClientError: The bucket is not writable.
        """
        self._acquire()
        renewer = threading.Thread(target=self._renew, name="lock", daemon=True)
        renewer.start()
        try:
            yield self
        finally:
            self._over.set()
            renewer.join()
            self._release()

    def _acquire(self) -> None:
        try:
            self._put(IfNoneMatch="*")
        except ClientError as error:
            if not _is_conflict(error):
                raise
        else:
            return
        holder, etag, age_s = self._read_lock()
        if age_s is not None and age_s < self._stale_s and not self._is_ours_and_dead(holder):
            raise DeployLockHeld(
                "another deployment holds the lock: "
                f"{describe_holder(holder) if holder else 'unknown'}. The lock was "
                f"renewed {age_s:.0f} s ago and expires {self._stale_s:.0f} s after its "
                "last renewal."
            )
        try:
            if etag:
                self._put(IfMatch=etag)
            else:
                self._put(IfNoneMatch="*")
        except ClientError as error:
            if _is_conflict(error):
                raise DeployLockHeld(
                    "another deployment has just taken over the expired lock"
                ) from None
            raise

    def _is_ours_and_dead(self, holder: DeployLockHolder | None) -> bool:
        """Check whether the holder is a process of this machine and user that has since exited."""
        if holder is None or holder.who != self._holder.who or holder.pid == os.getpid():
            return False
        return not Path(f"/proc/{holder.pid}").exists()

    def _read_lock(self) -> tuple[DeployLockHolder | None, str, float | None]:
        """Return the lock's holder, ETag and age in seconds, or ``(None, "", None)`` if it is free."""
        try:
            found = self._s3.get_object(Bucket=self._bucket, Key=self._key)
        except ClientError as error:
            if error.response["Error"]["Code"] in ("NoSuchKey", "404"):
                return None, "", None
            raise
        now = parsedate_to_datetime(found["ResponseMetadata"]["HTTPHeaders"]["date"])
        return (
            read_holder(found["Body"].read()),
            found["ETag"],
            (now - found["LastModified"]).total_seconds(),
        )

    def _put(self, **condition: str) -> None:
        self._holder = msgspec.structs.replace(self._holder, beat=self._holder.beat + 1)
        body = msgspec.json.encode(self._holder)
        answer = self._s3.put_object(Bucket=self._bucket, Key=self._key, Body=body, **condition)
        self._etag = answer["ETag"]

    def _renew(self) -> None:
        failed_s = 0.0
        while not self._over.wait(self._renew_s):
            try:
                self._put(IfMatch=self._etag)
                failed_s = 0.0
            except (ClientError, BotoCoreError) as error:
                failed_s += self._renew_s
                if failed_s >= self._stale_s or (
                    isinstance(error, ClientError) and _is_conflict(error)
                ):
                    self.lost.set()
                    return

    def _release(self) -> None:
        if self.lost.is_set():
            return
        try:
            _, etag, _ = self._read_lock()
            if etag == self._etag:
                self._s3.delete_object(Bucket=self._bucket, Key=self._key)
        except ClientError, BotoCoreError:
            # The lock becomes stale after 90 s anyway.
            return


def _is_conflict(error: ClientError) -> bool:
    return error.response["Error"]["Code"] in (
        "PreconditionFailed",
        "ConditionalRequestConflict",
        "412",
        "409",
    )
