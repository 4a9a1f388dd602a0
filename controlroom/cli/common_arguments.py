"""Command-line options shared by the console and the window: engine selection and key bindings."""

import argparse
from pathlib import Path

from engine.stream.link import check_address
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine, find_remote_engine


def add_engine_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare ``--connect``, ``--data-dir``, ``--token-file``, ``--replay`` and ``--keys``."""
    parser.add_argument(
        "--connect",
        metavar="ENGINE",
        help="connect to a remote Incident Commander server, by its saved name or by an "
        "address such as ws://127.0.0.1:8700",
    )
    parser.add_argument(
        "--data-dir",
        metavar="DIR",
        type=Path,
        help="show the Incident Commander instance that uses this data directory (default: the "
        "newest running instance)",
    )
    parser.add_argument(
        "--token-file",
        metavar="FILE",
        type=Path,
        help="read the access token for --connect from FILE (default: the instance's own token)",
    )
    parser.add_argument(
        "--replay",
        metavar="LEDGER",
        type=Path,
        help="replay the past incidents in this ledger file (the signed audit log) instead "
        "of showing live data",
    )
    parser.add_argument(
        "--keys",
        metavar="FILE",
        type=Path,
        help="read key bindings from this TOML file (default: keys.toml in your configuration directory)",
    )


def engine_from_arguments(args: argparse.Namespace) -> EngineLocator | RemoteEngine:
    """Return the engine that ``args`` select: a local instance or a remote engine.

    A remote engine must have accepted the user's key before.

    Raises:
        ValueError: The address or the combination of options is invalid, or the key is unusable.
    """
    connect: str = args.connect or ""
    if connect and "://" not in connect and args.token_file is not None:
        raise ValueError(
            f"{connect}: this engine authenticates you by your key; remove --token-file"
        )
    is_here = any(it is not None for it in (args.token_file, args.data_dir, args.replay))
    remote = find_remote_engine(connect, is_here=is_here)
    if remote is not None:
        return remote
    if connect:
        check_address(connect)
    return EngineLocator(root=args.data_dir, url=connect, token_file=args.token_file)
