"""A real Kubernetes API server on loopback, without controllers or nodes."""

import json
import os
import secrets
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.cluster import Cluster
from tests.fleet.commands import by_hand
from tests.programs import installed

PROGRAMS = ("kube-apiserver", "etcd", "kubectl")


@contextmanager
def running_api_server(directory: Path) -> Iterator[Cluster]:
    """Run the server with RBAC. The context ``test`` has every permission."""
    client, peer, port = _free_ports(3)
    token, key = secrets.token_hex(), rsa.generate_private_key(65537, 2048)
    form = (serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    (directory / "key").write_bytes(key.private_bytes(serialization.Encoding.PEM, *form))
    (directory / "tokens").write_text(f"{token},admin,1,system:masters\n")
    server = {"server": f"https://127.0.0.1:{port}", "insecure-skip-tls-verify": True}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
    }
    (directory / "config").write_text(json.dumps(config | {"current-context": "test"}))
    (directory / "kubectl").symlink_to(installed("kubectl"))
    store = f"http://127.0.0.1:{client}"
    commands = (
        (
            f"etcd --listen-client-urls={store} --advertise-client-urls={store} "
            f"--listen-peer-urls=http://127.0.0.1:{peer} --unsafe-no-fsync"
        ),
        (
            f"kube-apiserver --etcd-servers={store} --cert-dir=pki --secure-port={port} "
            "--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none "
            "--token-auth-file=tokens --authorization-mode=RBAC --service-account-issuer=test "
            "--service-account-key-file=key --service-account-signing-key-file=key "
            "--service-cluster-ip-range=10.96.0.0/24 --disable-admission-plugins=ServiceAccount"
        ),
    )
    with ExitStack() as stack, (directory / "log").open("wb") as log:
        for it in commands:
            hook = die_with_parent_hook(os.getpid())
            process = subprocess.Popen(it.split(), cwd=directory, stderr=log, preexec_fn=hook)
            stack.enter_context(process)
            stack.callback(process.kill)
        cluster = Cluster(directory, directory / "config")
        by_hand(
            lambda: cluster.kubectl("get", "--raw=/readyz", may_fail=True) == "ok", 120, "no server"
        )
        yield cluster


def _free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        bound = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [it.getsockname()[1] for it in bound]
