"""Copies the files for the container image and the Lambda functions into staging directories.

The directories are rebuilt for each synthesis from an allowlist. Unlike a list of exclusions, an
allowlist cannot include a secret by omission.
"""

import shutil
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[1]
IMAGE_PARTS = (
    "main.py",
    "engine",
    "lab",
    "assets",
    "requirements/base.txt",
    "requirements/aws.txt",
)
"""The files that go into the container image.

They cover the headless engine, the agents and the actuator, plus ``evaluate`` for their recordings.
"""
IMAGE_USER_SETTINGS = "settings"
_IGNORED_FILES = shutil.ignore_patterns("__pycache__", "*.pyc")


def stage_functions(scratch: Path) -> Path:
    """Copy the Lambda functions' source into ``scratch`` for packaging, and return the new directory.

    The copy keeps the path ``infra/functions``, so that the functions' imports still work.
    """
    directory = scratch / "functions"
    (directory / "infra").mkdir(parents=True)
    # Use an empty ``__init__``: the real one imports the engine for renamed modules, and Lambdas do
    # not have it.
    (directory / "infra" / "__init__.py").touch()
    shutil.copytree(
        REPOSITORY / "infra" / "functions", directory / "infra" / "functions", ignore=_IGNORED_FILES
    )
    return directory


def stage_image(scratch: Path, settings: Path | None = None) -> Path:
    """Stage the image's build context (code, pinned requirements, ``Dockerfile``) and return it."""
    directory = scratch / "image"
    directory.mkdir(parents=True)
    for name in IMAGE_PARTS:
        source = REPOSITORY / name
        if source.is_dir():
            shutil.copytree(source, directory / name, ignore=_IGNORED_FILES)
        else:
            (directory / name).parent.mkdir(exist_ok=True)
            shutil.copy(source, directory / name)
    if settings is not None:
        shutil.copytree(settings, directory / IMAGE_USER_SETTINGS)
    shutil.copy(REPOSITORY / "infra" / "image" / "Dockerfile", directory)
    return directory
