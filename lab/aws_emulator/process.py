"""Entry point of the emulator: ``python -m lab.aws_emulator.process FOLDER PORT NAME [keep]``.

The emulator listens only on loopback, writes only below FOLDER, and requires the token stored there
(``infra.localaws.auth``). ministack reads its settings at import time, so they are set first.
"""

import os
import sys
from pathlib import Path

from infra.environments import LOCAL_ACCOUNT
from infra.localaws.auth import token_of


def settings(directory: Path, port: int, name: str) -> dict[str, str]:
    """Return the environment variables that configure ministack, the AWS emulator.

    ``name`` identifies this emulator instance in its health check response.
    """
    return {
        # By default ministack listens on all interfaces.
        "BIND_HOST": "127.0.0.1",
        "MINISTACK_HOST": "localhost",
        "GATEWAY_PORT": str(port),
        "MINISTACK_EDITION": name,
        "MINISTACK_ACCOUNT_ID": LOCAL_ACCOUNT,
        "S3_DATA_DIR": str(directory / "s3"),
        "STATE_DIR": str(directory / "state"),
        "TMPDIR": str(directory / "tmp"),
        # Disable two listeners that are not needed.
        "IOT_MTLS_ENABLED": "0",
        "SFTP_ENABLED": "0",
        # Never use a local Docker daemon: tasks run as plain processes.
        "DOCKER_HOST": f"unix://{directory}/no-docker.sock",
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def detach() -> None:
    """Fork into the background. The parent prints the child's PID and exits."""
    child = os.fork()
    if child:
        sys.stdout.write(f"{child}\n")
        sys.stdout.flush()
        os._exit(0)
    # The stdout pipe has no reader now, so redirect it to stderr, which goes to the log.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())


def main(directory: Path, port: int, name: str) -> None:
    """Run the emulator until SIGTERM."""
    for variable in [variable for variable in os.environ if variable.startswith("AWS_")]:
        # Real AWS credentials and settings must not reach the emulated Lambdas and tasks.
        del os.environ[variable]
    os.environ.update(settings(directory, port, name))
    token = token_of(directory)
    # The emulator passes this token to the Lambdas that it runs.
    os.environ["AWS_SESSION_TOKEN"] = token
    for part in ("s3", "state", "tmp"):
        (directory / part).mkdir(mode=0o700, exist_ok=True)

    from ministack import app

    from lab.aws_emulator import documents, ministack_hooks, provisioners, volumes
    from lab.aws_emulator.addresses import TaskAddresses
    from lab.aws_emulator.docker import install_docker

    ministack_hooks.require_token(token)
    ministack_hooks.serve_credentials_on_loopback()
    ministack_hooks.simulate_with_context()
    provisioners.install()
    volumes.install(directory / "volumes")
    documents.install()
    ministack_hooks.keep_services_running()
    launcher = install_docker(directory / "tasks", TaskAddresses(port), token)
    sys.argv = ["ministack"]
    try:
        app.main()
    finally:
        launcher.end_all()


if __name__ == "__main__":
    if "keep" in sys.argv[4:]:
        detach()
    main(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3])
