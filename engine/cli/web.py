"""``web``: prints a one-time link that signs a browser in to the web interface."""

import argparse
import sys
import time
import webbrowser
from contextlib import suppress
from pathlib import Path

from engine.cli import CommandError
from engine.core.installation import COMMAND
from engine.core.io.shared_files import make_private_directory, pinned_directory
from engine.core.paths import DataPaths
from engine.core.process.disk_space import DISK_FULL_ERRNOS
from engine.outputs.web.address import WebAddress, read_web_address, web_directory
from engine.outputs.web.exchange import Session
from engine.outputs.web.sessions import LOGIN_TTL_MS, TokenStore
from engine.stream.link import EngineUnavailable
from engine.stream.local_instances import EngineLocator


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help="select the instance by its data directory (default: the newest running instance)",
    )
    parser.add_argument(
        "--local",
        action="store_true",
        help="link to the address on this machine (default: public_url, if that is set)",
    )
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument(
        "--open",
        action="store_true",
        help="also open the link in this machine's browser (default: only print it)",
    )
    choice.add_argument(
        "--sign-out-all",
        action="store_true",
        help="end all browser sessions and revoke all unused login links; devices stay enrolled",
    )


def run(args: argparse.Namespace) -> int:
    """Print a login link on standard output, or end all sessions."""
    try:
        paths = EngineLocator(root=args.data_dir).paths()
        if args.sign_out_all:
            links, sessions = _clear(paths, "logins"), _clear(paths, "sessions")
            print(f"sessions ended: {sessions}; login links revoked: {links}")
            return 0
        address = _served_address(paths)
        now_ms = time.time_ns() // 1_000_000
        make_private_directory(logins := web_directory(paths) / "logins")
        with pinned_directory(logins) as directory:
            token = TokenStore(directory).add(Session(expires_ms=now_ms + LOGIN_TTL_MS), now_ms)
    except EngineUnavailable as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        if error.errno in DISK_FULL_ERRNOS:
            raise CommandError(
                f"cannot store a login link: {error.strerror}; free some space on the disk of "
                "the data directory"
            ) from None
        raise CommandError(
            f"{error.filename}: {error.strerror}; run this command as the engine's user"
        ) from None
    base = address.local if args.local else address.public or address.local
    link = f"{base}login?token={token}"
    print(link, flush=True)
    hints = [f"This link works once, within {LOGIN_TTL_MS // 60_000} minutes."]
    if base.startswith("http://127.0.0.1:"):
        tunnel = f"ssh -L {address.port}:127.0.0.1:{address.port} HOST"
        hints.append(f"To open it on another machine, first run there: {tunnel}")
    if args.open and not webbrowser.open(link):
        hints.append("No browser was found on this machine.")
    print(*hints, sep="\n", file=sys.stderr)
    return 0


def _clear(paths: DataPaths, store: str) -> int:
    # The web server's user could replace the directory with a link.
    with suppress(FileNotFoundError), pinned_directory(web_directory(paths) / store) as directory:
        return TokenStore(directory).clear()
    return 0


def _served_address(paths: DataPaths) -> WebAddress:
    address = read_web_address(paths)
    if address.problem:
        raise CommandError(
            f"the web interface cannot listen on {address.problem}; change listen under [notify]"
        )
    if not address.local:
        if web_directory(paths).exists():
            next(web_directory(paths).iterdir(), None)  # Raises the error of a missing permission.
        raise CommandError(
            f"the instance in {paths.root} serves no web interface, because its engine is not "
            f"running; check it with {COMMAND} doctor"
        )
    return address
