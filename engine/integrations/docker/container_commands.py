"""How a command runs inside a Docker container. No I/O."""

from engine.observe.checks.container_commands import ContainerCommands


class DockerCommands(ContainerCommands):
    """The forms of ``docker exec``."""

    def suggested(
        self, container: str, user: str = "", *, has_input: bool = False
    ) -> tuple[str, ...]:
        options = (*(("-i",) if has_input else ()), *(("-u", user) if user else ()))
        return "docker", "exec", *options, container[:12]

    def exact(self, container: str, user: str = "") -> tuple[str, ...]:
        return "docker", "exec", *(("--user", user) if user else ()), container


CONTAINER_COMMANDS = DockerCommands()
