"""Finds the system units of a data directory."""

import shlex
from pathlib import Path
from typing import NamedTuple

from engine.cli.common.unit_paths import SYSTEM
from engine.core.installation import PACKAGE
from engine.core.paths import DataPaths
from engine.migrations.units import with_current_arguments

ACTUATOR_SUFFIX = "-actuator.service"
NOTIFIER_SUFFIX = "-notifier.service"


class InstalledUnits(NamedTuple):
    """The unit files of an installation by root."""

    engine: Path
    actuator: Path
    code: Path
    """The directory of the ``main.py`` that the units run."""
    program: tuple[str, ...]
    """The interpreter and that script."""

    @property
    def notifier(self) -> Path:
        """The notifier's unit, which an earlier release did not write."""
        return notifier_unit_path(self.engine)


def notifier_unit_path(engine: Path) -> Path:
    """Return the path of the notifier's unit that belongs to the engine's unit ``engine``."""
    return engine.with_name(f"{engine.stem}{NOTIFIER_SUFFIX}")


def installed_units(paths: DataPaths, directory: Path = SYSTEM) -> InstalledUnits | None:
    """Return the system units that run the instance at ``paths``, if there are any."""
    for actuator in sorted(directory.glob(f"{PACKAGE}*{ACTUATOR_SUFFIX}")):
        engine = actuator.with_name(f"{actuator.name.removesuffix(ACTUATOR_SUFFIX)}.service")
        try:
            line = (
                with_current_arguments(actuator.read_text())
                .partition("\nExecStart=")[2]
                .partition("\n")[0]
            )
            argv = shlex.split(line.replace("%%", "%").replace("$$", "$"))
            root = Path(argv[argv.index("--data-dir") + 1])
            if engine.exists() and root.samefile(paths.root):
                return InstalledUnits(engine, actuator, Path(argv[1]).parent, tuple(argv[:2]))
        except OSError, ValueError, IndexError:
            continue  # This release did not write the unit, or its data directory is gone.
    return None
