"""Runs the demo shop until stdin closes: ``python -m chaos.fleet --data-dir DIR``."""

import argparse
import asyncio
import os
import sys
from pathlib import Path

from chaos.fleet.orchestrator import run
from engine.core.codec import Malformed


def main() -> None:
    """Run the demo shop from the manifest in a data directory."""
    parser = argparse.ArgumentParser(prog="python -m chaos.fleet", description=main.__doc__)
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    parser.add_argument(
        "--rate",
        type=float,
        default=25.0,
        help="send this many simulated customer requests per second to the demo shop (default: 25)",
    )
    parser.add_argument(
        "--seed",
        type=int,
        default=1,
        help="seed the random behaviour of the demo shop's simulated customers with this "
        "number (default: 1)",
    )
    parser.add_argument(
        "--no-lifeline", action="store_true", help="keep running when standard input closes"
    )
    given = parser.parse_args()
    # Importing aiohttp parses the system's CA certificates. That costs 0.1 s of CPU time in each of
    # ten processes (measured Nov 2026), and none of them uses TLS.
    os.environ["SSL_CERT_FILE"] = os.devnull
    try:
        asyncio.run(
            run(given.data_dir.resolve(), given.rate, given.seed, lifeline=not given.no_lifeline)
        )
    except (Malformed, OSError) as error:
        sys.stderr.write(f"{error}\n")
        sys.exit(1)


if __name__ == "__main__":
    main()
