"""The ``docker`` commands that follow container logs. No I/O."""

from collections.abc import Callable, Sequence

from engine.integrations.docker.binding import Compose, Docker


def follow(
    binding: Docker | Compose, _speaks: Callable[[], str] | None = None
) -> tuple[str, Callable[[int], Sequence[str]]]:
    """Return the name of a service's log and a function that builds the command to follow it."""
    if isinstance(binding, Docker):
        return f"of container {binding.container}", docker_logs(binding.container)
    arguments = ("compose", f"--project-name={binding.project}", binding.service)
    return f"of {binding.project}/{binding.service}", docker_logs(*arguments)


def docker_logs(*container: str) -> Callable[[int], Sequence[str]]:
    """Return a function that builds the ``docker logs`` command for a start time.

    Pass a container name, or ``compose``, ``--project-name=X`` and a service name.
    """
    *before, name = container

    def argv(since_s: int) -> Sequence[str]:
        begin = f"--since={since_s}" if since_s else "--tail=0"
        plain = ("--no-log-prefix", "--no-color") if before else ()
        return ("docker", *before, "logs", "--follow", *plain, begin, name)

    return argv
