"""Installs and uninstalls the engine as a service, with systemd, Docker Compose or Kubernetes."""

import os
import shlex
from collections.abc import Sequence
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.instance_config import data_dir_for
from engine.cli.common.prompts import TerminalPrompter
from engine.cli.install import containers as install_containers
from engine.cli.install import systemd as install_systemd
from engine.config.discovery.probe_target import for_in_cluster_engine
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import is_locked, lock_holder_pid
from engine.observe.platforms.discovered import DiscoveredEntryPoint, DiscoveredService
from engine.observe.platforms.discovery_options import KubeContext


def check_installable(
    config: Path, services: Sequence[DiscoveredService], context: KubeContext | None, image: str
) -> None:
    """Check the prerequisites for installing, before the user is asked any question.

    Raises:
        CommandError: No supported service manager was found, or a cluster install has no image.
    """
    if _is_cluster(services, context):
        install_containers.check_image(image)
    elif not install_systemd.BOOTED.is_dir() and not _is_docker(services):
        raise CommandError(
            "--install needs systemd, or services that all run in Docker. Configure your "
            f"service manager to run '{COMMAND} serve engine --config "
            f"{config.absolute()}' at boot"
        )
    elif not install_systemd.BOOTED.is_dir():
        install_containers.host_view_for(config)


def _is_cluster(services: Sequence[DiscoveredService], context: KubeContext | None) -> bool:
    return context is not None and all(it.location.startswith("kubernetes") for it in services)


def _is_docker(services: Sequence[DiscoveredService]) -> bool:
    return {it.resource.get("type") for it in services} <= {"docker", "compose"}


def install_engine(
    config: Path,
    services: Sequence[DiscoveredService],
    context: KubeContext | None,
    image: str,
    questions: TerminalPrompter,
) -> int:
    """Install and start the engine for ``config``. Each file is shown before it is written.

    Raises:
        CommandError: A prerequisite is missing (see ``check_installable``), or the service manager fails.
    """
    check_installable(config, services, context, image)
    if context is not None and _is_cluster(services, context):
        return install_containers.install_in_cluster(config, services, context, image, questions)
    if install_systemd.BOOTED.is_dir():
        return install_systemd.install_units(config, questions)
    return install_containers.install_with_compose(config, questions)


def probe_for_target(
    entry_point: DiscoveredEntryPoint | None,
    services: Sequence[DiscoveredService],
    context: KubeContext | None,
) -> DiscoveredEntryPoint | None:
    """Return the synthetic probe's settings with a URL that the installed engine can reach.

    The URL changes only if the engine will be installed inside a Kubernetes cluster.
    """
    return (
        for_in_cluster_engine(entry_point)
        if entry_point and _is_cluster(services, context)
        else entry_point
    )


def uninstall_engine(config: Path) -> int:
    """Uninstall the engine, and print which files remain and how to remove them.

    Raises:
        CommandError: The service manager fails.
    """
    removed = [install_systemd.remove(config), *install_containers.remove(config)]
    if not any(removed):
        print("nothing was installed for this settings file")
    from engine.cli.install import leftovers  # Imported late because it loads the ledger code.

    paths = DataPaths(data_dir_for(config))
    beside = leftovers.instance_files(paths)
    left = [str(it) for it in (config, paths.root, *beside) if leftovers.may_exist(it)]
    if left:
        print(f"not removed (settings, ledger, keys and tokens): {', '.join(left)}")
        print(_how_to_remove(config, left))
    if copies := list(leftovers.secret_copies(config, paths)):
        print("these can contain unencrypted secrets:")
        for path, content in copies:
            print(f"  {path}: {content}")
    if os.access(paths.credentials, os.R_OK) and any(paths.credentials.iterdir()):
        print(
            "not removed: the monitoring accounts in your data stores. docs/how-to/datastores.md "
            "has the statements that remove them"
        )
    if shared := leftovers.shared_directories():
        print(
            f"the other files in {' and '.join(map(str, shared))} are shared with your other "
            "instances"
        )
    return 0


def _how_to_remove(config: Path, left: Sequence[str]) -> str:
    """Return advice on deleting the files left after an uninstall.

    If an engine still uses the files, the advice is to stop that engine first.
    """
    engine = DataPaths(data_dir_for(config)).engine
    if not is_locked(engine):
        return f"to delete these files too, run: rm -r {shlex.join(left)}"
    pid = lock_holder_pid(engine)
    return (
        f"an engine still uses these files. Stop it{f' with kill {pid}' if pid else ''}, "
        "then run this command again"
    )
