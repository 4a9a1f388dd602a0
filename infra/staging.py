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
    folder = scratch / "functions"
    (folder / "infra").mkdir(parents=True)
    # Use an empty ``__init__``: the real one imports the engine for renamed modules, and Lambdas do
    # not have it.
    (folder / "infra" / "__init__.py").touch()
    shutil.copytree(
        REPOSITORY / "infra" / "functions", folder / "infra" / "functions", ignore=_IGNORED_FILES
    )
    return folder


def stage_image(scratch: Path, settings: Path | None = None) -> Path:
    """Stage the image's build context (code, pinned requirements, ``Dockerfile``) and return it."""
    folder = scratch / "image"
    folder.mkdir(parents=True)
    for name in IMAGE_PARTS:
        source = REPOSITORY / name
        if source.is_dir():
            shutil.copytree(source, folder / name, ignore=_IGNORED_FILES)
        else:
            (folder / name).parent.mkdir(exist_ok=True)
            shutil.copy(source, folder / name)
    if settings is not None:
        shutil.copytree(settings, folder / IMAGE_USER_SETTINGS)
    shutil.copy(REPOSITORY / "infra" / "image" / "Dockerfile", folder)
    return folder
