"""How ``docker logs`` reports its own errors. No I/O."""

from engine.observe.platforms.log_tools import LogTool

LOG_TOOL = LogTool(
    "docker",
    (
        (b"no such container", "the container does not exist"),
        (b"cannot connect to the docker daemon", "the Docker daemon does not respond"),
        (b"permission denied while trying to connect", "this user may not use Docker"),
        (b"does not support reading", "the container's logging driver does not support reading"),
    ),
)
