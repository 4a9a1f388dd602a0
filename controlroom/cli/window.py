"""``window``: show a running engine or a recording in the 3D window."""

import argparse
import os
import sys
import time
from pathlib import Path

from controlroom.cli.common_arguments import add_engine_arguments, engine_from_arguments
from engine.core.installation import COMMAND
from engine.stream.local_instances import EngineLocator
from engine.stream.recording import StreamRecording

PACKAGES = ("PySide6", "pyvista", "pyvistaqt", "imageio")
"""Import names of the packages that the optional dependency group ``window`` installs."""
QUALITIES = ("auto", "high", "low")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_engine_arguments(parser)
    parser.add_argument(
        "--all",
        action="store_true",
        help="list all your fleets (groups of monitored services), least healthy first; each "
        "fleet opens in its own window",
    )
    parser.add_argument(
        "--record",
        metavar="FILE",
        type=Path,
        help="save the incident replay from --replay as an .mp4 video instead of opening a "
        "window; needs no display",
    )
    parser.add_argument(
        "--quality",
        choices=QUALITIES,
        default="auto",
        help="set the anti-aliasing quality of the 3D view; auto turns anti-aliasing off if "
        "there is no GPU (default: auto)",
    )
    parser.add_argument(
        "--presentation",
        action="store_true",
        help="play the incident as a presentation with captions",
    )
    parser.add_argument(
        "--reduced-motion", action="store_true", help="turn off moving and flashing effects"
    )
    parser.add_argument("--announce", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument(
        "--no-install",
        action="store_true",
        help="fail if an optional package is missing (default: install it)",
    )


def run(args: argparse.Namespace) -> int:
    """Show the window until the user closes it, and return the exit code."""
    args.ensure(("window",), PACKAGES, install=not args.no_install)
    os.environ["QT_API"] = "pyside6"
    try:
        engine = engine_from_arguments(args)
        keys = _keys(args.keys)
        recording = args.read_recording(args.replay, _progress) if args.replay else None
    except ValueError as error:
        return _usage_error(str(error))
    if args.all and any((args.connect, args.data_dir, args.replay, args.token_file, args.record)):
        return _usage_error(
            "--all shows every fleet; do not combine it with an option that selects one fleet"
        )
    if args.record is not None:
        return _record(args, recording)
    if sys.platform == "linux" and not (
        os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")
    ):
        return _usage_error(
            f"no display found (neither DISPLAY nor WAYLAND_DISPLAY is set); use {COMMAND} console"
        )
    if args.all:
        return _show_all(args)
    from controlroom.window.qt.run import WindowOptions, check_keys, run_window

    try:
        check_keys(keys)
    except ValueError as error:
        return _usage_error(str(error))
    return run_window(
        WindowOptions(
            locator=engine,
            recording=recording,
            keys=keys,
            quality=args.quality,
            presenting=args.presentation,
            still=args.reduced_motion,
            announcing=args.announce,
        )
    )


def _show_all(args: argparse.Namespace) -> int:
    """Show the list of all fleets. Each fleet opens in its own window with the same options."""
    from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
    from controlroom.shared.known_fleets import KnownFleets
    from controlroom.window.qt.fleets import run_fleets

    same = [word for word in args.arguments if word != "--all"]

    def words_for(fleet: FleetEndpoint) -> list[str]:
        is_here = isinstance(fleet.locator, EngineLocator)
        return [*same, *(("--data-dir", fleet.key) if is_here else ("--connect", fleet.name))]

    return run_fleets(FleetPoller(KnownFleets(), lambda: time.time_ns() // 1_000_000), words_for)


def _record(args: argparse.Namespace, recording: StreamRecording | None) -> int:
    """Render a recording to a video file, and return the exit code."""
    if recording is None:
        return _usage_error("--record makes a video of a replay; add --replay LEDGER")
    from controlroom.window.qt.video import CannotRecord, VideoOptions, record

    film = VideoOptions(args.record, presenting=args.presentation, still=args.reduced_motion)
    try:
        frames = record(recording, film, _progress)
    except CannotRecord as error:
        return _usage_error(str(error))
    finally:
        _progress("")
    sys.stdout.write(f"{args.record}: {frames} frames, {frames / film.rate:.0f} s\n")
    return 0


def _keys(file: Path | None) -> dict[str, str]:
    from controlroom.shared.keymap import default_keymap_path, read_keymap
    from controlroom.window.actions import action_ids

    path = file or default_keymap_path()
    if file is None and not path.exists():
        return {}
    return read_keymap(path, action_ids(), "window")


def _progress(line: str) -> None:
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()


def _usage_error(why: str) -> int:
    sys.stderr.write(f"{COMMAND} window: {why}\n")
    return 2
