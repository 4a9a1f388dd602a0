"""Starts, finds and stops the AWS emulator (``lab.aws_emulator``), a separate process on loopback.

Most code needs only ``LocalAws``::

    async with LocalAws(folder) as local:
        subprocess.run([...], env={**os.environ, **local.environment()})
"""

from infra.localaws.launch import LocalAwsFailed
from infra.localaws.local import (
    LocalAws,
    RunningEmulator,
    find_local_aws,
    start_local_aws,
    stop_local_aws,
)

__all__ = [
    "LocalAws",
    "LocalAwsFailed",
    "RunningEmulator",
    "find_local_aws",
    "start_local_aws",
    "stop_local_aws",
]
