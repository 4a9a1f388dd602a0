"""The steps of docs/reference/aws.md for a deployment without operators, with each process as its own task."""

import ssl
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.consensus.cluster import genesis
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId
from engine.stream.saved_engines import SavedEngine, SavedEngines
from tests.fleet.commands import command, environment
from tests.fleet.machines import Machines

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow, pytest.mark.timeout(400)]
STREAM = 8700


class Deployment(Machines):
    """Tasks whose engine can be given extra arguments, as by ``deploy apply``."""

    engine_words: tuple[str, ...] = ()

    def _words(self, name: str) -> list[str]:
        return [*super()._words(name), *(self.engine_words if name == "engine" else ())]


@pytest.fixture
def deployment() -> Iterator[Deployment]:
    with tempfile.TemporaryDirectory(prefix="machines-") as directory:
        running = Deployment(Path(directory))
        try:
            running.start()
            running.wait(running.is_bootstrapped, 180, "the founding")
            yield running
        finally:
            running.stop()


def test_the_owner_enrols_and_revokes_the_key_of_the_engine(
    deployment: Deployment, tmp_path: Path
) -> None:
    engines, host = (
        SavedEngines(tmp_path / "incident-commander" / "engines"),
        deployment.host("engine"),
    )
    engines.directory.mkdir(mode=0o700, parents=True)
    key = Ed25519Signer.load_or_create(engines.key_file("ic-dev")).public_key
    deployment.kill("engine")
    deployment.engine_words = (
        "--remote-listen",
        f"{host}:{STREAM}",
        "--operator",
        f"ana={key.hex()}",
    )
    deployment.start("engine")

    def certificate() -> str:
        try:
            return ssl.get_server_certificate((host, STREAM), timeout=5)
        except OSError:
            return ""

    deployment.wait(lambda: bool(certificate()), 120, "the engine listens")
    cluster = genesis.read(deployment.paths("engine").genesis).cluster
    engines.describe(
        "ic-dev", SavedEngine(f"wss://{host}:{STREAM}", AuthorId("ana"), cluster, certificate())
    )

    def operator(*words: str) -> str:
        done = subprocess.run(
            command("access", *words, "--connect", "ic-dev"),
            env=environment(tmp_path / "state") | {"XDG_CONFIG_HOME": str(tmp_path)},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    assert "you are now the operator ana" in operator("enrol")
    operator("revoke", "operator")
    assert [it.split()[0] for it in operator("list").splitlines()[:-1]] == ["ana"]
