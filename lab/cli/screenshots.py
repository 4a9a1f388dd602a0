"""``lab screenshots``: render the documentation's images of the user interfaces from recordings."""

import argparse
import sys
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from lab.bench import phone_picture

DIRECTORY = Path("docs/pictures")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "--out",
        type=Path,
        default=DIRECTORY,
        metavar="DIR",
        help=f"write the screenshots to this directory (default: {DIRECTORY})",
    )
    parser.add_argument(
        "--only",
        metavar="NAME",
        help="render only this screenshot; tour is the animation of a demo's --ledger (default: all others)",
    )
    parser.add_argument(
        "--ledger",
        type=Path,
        metavar="FILE",
        help="take the console and phone pictures from this ledger (default: a bundled recording)",
    )
    parser.add_argument(
        "--incident",
        default="",
        metavar="NUMBER",
        help="take those pictures of this incident (default: the ledger's first)",
    )
    parser.add_argument(
        "--at",
        type=float,
        metavar="SECONDS",
        help=(
            "take those pictures this long after the incident opened (default: "
            "when a fix awaits approval or is signed, or else the incident's last open state)"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Render the screenshots. No display is needed."""
    args.out.mkdir(parents=True, exist_ok=True)
    if args.only == "tour":
        return _render_tour(args.ledger, args.out / "tour.svg")
    if not args.only or args.only == phone_picture.NAME:
        path = args.out / f"{phone_picture.NAME}.png"
        try:
            phone_picture.save(args.ledger, args.at, path, args.incident)
        except Malformed as error:
            raise CommandError(str(error)) from None
        _print_size(path)
        if args.only:
            return 0
    from lab.bench import console_picture

    for name in console_picture.KEYS:
        if not args.only or args.only == name:
            path = args.out / f"{name}.svg"
            try:
                svg = console_picture.console_svg(name, args.ledger, args.at, args.incident)
            except Malformed as error:
                raise CommandError(str(error)) from None
            path.write_text(svg, encoding="utf-8")
            _print_size(path)
            if args.only:
                return 0
    return _render_window(args)


def _render_window(args: argparse.Namespace) -> int:
    try:
        from lab.bench import documentation_pictures
    except ModuleNotFoundError as error:
        raise CommandError(
            f"{error.name} is not installed. Run make window, then try again."
        ) from None
    found = 0
    for shot in documentation_pictures.shots():
        if args.only and shot.name != args.only:
            continue
        path = args.out / f"window-{shot.name}.png"
        documentation_pictures.save(shot.picture, path)
        found += 1
        _print_size(path)
    if not found:
        raise CommandError(f"there is no screenshot called {args.only!r}", exit_code=2)
    return 0


def _render_tour(ledger: Path | None, path: Path) -> int:
    from lab.bench.console_animation import tour_svg

    if ledger is None:
        raise CommandError(
            "the tour needs --ledger with the file that demo --tour names", exit_code=2
        )
    try:
        path.write_text(tour_svg(ledger), encoding="utf-8")
    except Malformed as error:
        raise CommandError(str(error)) from None
    _print_size(path)
    return 0


def _print_size(path: Path) -> None:
    sys.stdout.write(f"{path}: {path.stat().st_size // 1000} kB\n")
    sys.stdout.flush()
