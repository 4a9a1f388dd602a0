"""``window --record FILE --replay LEDGER``: render a recording to a video file.

Each frame is rendered for a fixed timestamp, however long that takes, so slow and fast machines
produce the same video.
"""

from collections.abc import Callable, Iterator
from pathlib import Path

import imageio.v2 as imageio
import msgspec

from controlroom.window.qt.offscreen_window import OffscreenWindow
from controlroom.window.session import Session
from controlroom.window.transport import Mode
from engine.stream.recording import StreamRecording

FRAME_RATE = 30
WIDTH, HEIGHT = 1280, 720
MAX_DURATION_S = 30 * 60.0
"""Maximum length of a video (30 minutes), regardless of the recording's length."""
HOLD_S = 1.5
"""How long the last frame is held at the end of the video."""
SUFFIXES = (".mp4", ".mkv", ".webm")

Progress = Callable[[str], None]


class VideoOptions(msgspec.Struct, frozen=True):
    """The output path and the settings of a video."""

    path: Path
    presenting: bool = False
    still: bool = False
    width: int = WIDTH
    height: int = HEIGHT
    rate: int = FRAME_RATE


class CannotRecord(ValueError):
    """The video cannot be created. The message gives the reason and the fix."""


def check_output_path(path: Path) -> None:
    """Check that a video can be written to ``path``.

    Raises:
        CannotRecord: The suffix is unsupported, the file exists or the directory is missing.
    """
    if path.suffix.lower() not in SUFFIXES:
        raise CannotRecord(f"{path}: the video's name must end in {', '.join(SUFFIXES)}")
    if path.exists():
        raise CannotRecord(f"{path} already exists; choose a new file name")
    if not path.parent.is_dir():
        raise CannotRecord(f"{path.parent}: no such directory")


def record(
    recording: StreamRecording, film: VideoOptions, progress: Progress = lambda _: None
) -> int:
    """Render the video and return its number of frames. A partial file is removed on failure.

    Raises:
        CannotRecord: The file cannot be written.
    """
    check_output_path(film.path)
    session = Session(recording, still=film.still)
    photographer = OffscreenWindow(session, film.width, film.height, presenting=film.presenting)
    if film.presenting:
        session.transport.faster(-1, 0.0)
    partial = film.path.with_name(f".{film.path.name}.partial{film.path.suffix}")
    try:
        frames = _write(partial, film, session, photographer, progress)
        partial.rename(film.path)
    except OSError as error:
        raise CannotRecord(f"{film.path}: {error}") from None
    finally:
        photographer.close()
        partial.unlink(missing_ok=True)
    return frames


def _write(
    path: Path,
    film: VideoOptions,
    session: Session,
    photographer: OffscreenWindow,
    progress: Progress,
) -> int:
    frames = 0
    writer = imageio.get_writer(
        path, fps=film.rate, codec="libx264", quality=8, macro_block_size=2, format="FFMPEG"
    )
    try:
        for now_s in _frame_times(film, session):
            writer.append_data(photographer.picture(now_s))
            frames += 1
            if frames % film.rate == 0:
                share = _progress_fraction(session, now_s)
                progress(f"{frames // film.rate} s of video, {share:.0%} of the recording")
    finally:
        writer.close()
    return frames


def _frame_times(film: VideoOptions, session: Session) -> Iterator[float]:
    """Yield the timestamp of each video frame until the recording has finished playing."""
    ended = 0
    for number in range(round(MAX_DURATION_S * film.rate)):
        now_s = number / film.rate
        yield now_s
        if session.transport.shown(now_s).mode is Mode.PAUSED:
            ended += 1
            if ended > HOLD_S * film.rate:
                return


def _progress_fraction(session: Session, now_s: float) -> float:
    timeline = session.timeline
    length_s = max(1e-9, timeline.last_s - timeline.first_s)
    return (session.transport.position(now_s) - timeline.first_s) / length_s
