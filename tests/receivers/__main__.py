"""Start the fake receivers and print what users would see. Stop with Ctrl-C."""

import asyncio
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from tests.receivers.office import Office, open_office

SETTINGS = Path("tell.toml")


async def ask_what_is_typed(office: Office) -> None:
    """Post each line of standard input as a question in Slack, indefinitely."""
    lines: asyncio.Queue[str] = asyncio.Queue()
    loop = asyncio.get_running_loop()

    def typed() -> None:
        line = sys.stdin.readline()
        if line:
            lines.put_nowait(line.strip())
        else:
            loop.remove_reader(sys.stdin)

    with suppress(PermissionError):  # A file or /dev/null cannot be polled.
        loop.add_reader(sys.stdin, typed)
    while True:
        line = await lines.get()
        if line and office.slack.sockets:
            await office.slack.ask(line)
        elif line:
            print("nobody listens in Slack yet", flush=True)


async def main() -> None:
    """Serve until interrupted."""
    with tempfile.TemporaryDirectory() as directory:
        async with open_office(Path(directory), lambda line: print(line, flush=True)) as office:
            channels = (
                'slack = "#incidents"',
                'page = ["pagerduty", "mail"]',
                'mail = "ana@example.com"',
                'public_url = "http://127.0.0.1:4330"',
            )
            SETTINGS.write_text(office.settings(*channels))
            print(f"{SETTINGS} is written; in another terminal:")
            print(f"  .venv/bin/python main.py notify test --config {SETTINGS}")
            print(f"  .venv/bin/python main.py demo --drill demo --notify {SETTINGS}")
            print("what you type here is asked in the channel, once somebody listens", flush=True)
            try:
                await ask_what_is_typed(office)
            finally:
                SETTINGS.unlink(missing_ok=True)


if __name__ == "__main__":
    try:
        asyncio.run(main())
    except KeyboardInterrupt:
        print()
