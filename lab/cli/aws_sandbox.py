"""``lab aws --sandbox``: keeps an emulated account running, in which a user can rehearse a deployment."""

import asyncio
import shlex
import sys
import tempfile
from pathlib import Path

from engine.cli import CommandError
from engine.core.io.files import PRIVATE, replace_file
from engine.core.process.daemon_thread import run_in_daemon_thread
from infra.localaws import LocalAwsFailed
from lab.aws_account.product import forget_own_account
from lab.aws_account.sandbox import running_sandbox
from lab.aws_account.scenarios import SCENARIOS
from lab.harness.player import HarnessError


def run_sandbox() -> int:
    """Inject each scenario that is typed, and print all pages, until the input ends."""
    forget_own_account()
    print("Creating an emulated account. It never contacts AWS.", flush=True)
    with tempfile.TemporaryDirectory(prefix="aws-sandbox-", ignore_cleanup_errors=True) as name:
        Path(name).chmod(0o711)  # Under root, PostgreSQL runs as another user.
        try:
            asyncio.run(_serve(Path(name)))
        except (HarnessError, LocalAwsFailed) as error:
            raise CommandError(str(error)) from None
    return 0


async def _serve(directory: Path) -> None:
    async with running_sandbox(directory) as sandbox:
        # The rehearsal must not replace the history or the keys of a real deployment.
        homes = {
            f"XDG_{it}_HOME": str(directory / "user" / it.lower()) for it in ("STATE", "CONFIG")
        }
        exports = (
            f"export {name}={shlex.quote(it)}"
            for name, it in (sandbox.environment() | homes).items()
        )
        lines = ("unset $(env | grep -o '^AWS_[A-Z0-9_]*')", *exports, "")
        replace_file(directory / "env", "\n".join(lines), mode=PRIVATE)
        print(
            f"In another terminal and an empty directory, run: . {directory / 'env'}",
            f"The databases are in {sandbox.vpc}. Pages that are sent through SNS appear here.",
            "To break a service, type a scenario such as ecs-missing-variable. Ctrl-D deletes the account.",
            sep="\n",
            flush=True,
        )
        while True:
            typing = asyncio.ensure_future(run_in_daemon_thread(sys.stdin.readline))
            while not (await asyncio.wait([typing], timeout=2))[0]:
                for page in await asyncio.to_thread(sandbox.new_pages):
                    print(f"\n{page}", flush=True)
            if not (line := typing.result()):
                return
            if scenario := SCENARIOS.get(line.strip()):
                await asyncio.to_thread(scenario.inject, sandbox.account)
            print(
                scenario.inject.__doc__ if scenario else f"Choose from {', '.join(SCENARIOS)}.",
                flush=True,
            )
