"""Installs and uninstalls the engine as a service, with systemd, Docker Compose or Kubernetes."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from engine.cli import CommandError
from engine.cli import install_containers as keep_by_containers
from engine.cli import install_systemd as keep_by_systemd
from engine.cli.instance_config import run_folder
from engine.cli.prompts import Questions
from engine.config.discovery.probe_target import seen_within
from engine.core.paths import RunPaths
from engine.core.process.instance_lock import holder_of, is_taken
from engine.remediation.orchestrators.discovered import Found, Promised
from engine.remediation.orchestrators.discovery_options import Context

__all__ = ["check", "disconnect", "keep", "promised_there"]


def check(config: Path, services: Sequence[Found], context: Context | None, image: str) -> None:
    """Check the prerequisites for installing, before the user is asked any question.

    Raises:
        CommandError: No supported service manager was found, or a cluster install has no image.
    """
    if _is_cluster(services, context):
        keep_by_containers.check_image(image)
    elif not keep_by_systemd.BOOTED.is_dir() and not _is_docker(services):
        raise CommandError(
            "neither systemd nor Docker alone runs your services here: have what does run "
            f"'main.py engine --config {config.absolute()}' at every start"
        )
    elif not keep_by_systemd.BOOTED.is_dir():
        keep_by_containers.place_of(config)


def _is_cluster(services: Sequence[Found], context: Context | None) -> bool:
    return context is not None and all(it.place.startswith("kubernetes") for it in services)


def _is_docker(services: Sequence[Found]) -> bool:
    return {it.resource.get("type") for it in services} <= {"docker", "compose"}


def keep(
    config: Path,
    services: Sequence[Found],
    context: Context | None,
    image: str,
    questions: Questions,
) -> int:
    """Install and start the engine for ``config``. Each file is shown before it is written.

    Raises:
        CommandError: A prerequisite is missing (see ``check``), or the service manager fails.
    """
    check(config, services, context, image)
    if context is not None and _is_cluster(services, context):
        return keep_by_containers.in_cluster(config, services, context, image, questions)
    if keep_by_systemd.BOOTED.is_dir():
        return keep_by_systemd.keep(config, questions)
    return keep_by_containers.by_compose(config, questions)


def promised_there(
    promise: Promised | None, services: Sequence[Found], context: Context | None
) -> Promised | None:
    """Return the probe ``promise`` with the address that works from where the engine will run."""
    return seen_within(promise) if promise and _is_cluster(services, context) else promise


def disconnect(config: Path) -> int:
    """Uninstall the engine, and print which files remain and how to remove them.

    Raises:
        CommandError: The service manager fails.
    """
    removed = [keep_by_systemd.remove(config), *keep_by_containers.remove(config)]
    if not any(removed):
        print("nothing was installed for it")
    from engine.cli import leftovers  # Imported late because it loads the ledger code.

    paths = RunPaths(run_folder(config))
    beside = leftovers.of_this_run(paths)
    left = [str(it) for it in (config, paths.root, *beside) if it.exists()]
    if left:
        print(f"left, with its ledger, keys and tokens: {', '.join(left)}")
        print(_how_to_remove(config, left))
    if shared := leftovers.folders_of_all():
        print(f"other fleets of yours share what else is in {' and '.join(map(str, shared))}")
    return 0


def _how_to_remove(config: Path, left: Sequence[str]) -> str:
    """Return the command that removes the files in ``left``, or that stops an engine still using them."""
    engine = RunPaths(run_folder(config)).engine
    if not is_taken(engine):
        return f"remove that too: rm -r {shlex.join(left)}"
    pid = holder_of(engine)
    return (
        f"an engine still watches there{f': end it with kill {pid}' if pid else '; end it first'}, "
        "then give this command again"
    )
