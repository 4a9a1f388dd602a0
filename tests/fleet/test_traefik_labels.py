"""The model of a real Traefik has the servers that Traefik derives from real containers' labels."""

import os
import subprocess

import pytest

from engine.observe.topology.proxy.read import config_of_processes
from tests.fleet.docker_machine import docker_machine, needs_docker
from tests.until import wait_until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    *needs_docker("traefik", "curl"),
]


def upstreams(pid):
    config = config_of_processes([pid])
    assert not config.problems
    return {host.names: [str(it) for it in host.locations[0].upstreams] for host in config.hosts}


def test_a_container_is_known_by_its_address_and_then_by_its_name(tmp_path_factory):
    with docker_machine(directory := tmp_path_factory.mktemp("d")) as machine:
        machine.make_image("shop", "1")
        label = "--label=traefik.http.routers.shop.rule=Host(`shop.test`)"
        machine.run("docker", "run", "--detach", "--name=shop", "--expose=81", label, "shop")
        inside = ["nsenter", "--net", f"--target={machine.init}"]
        flags = [
            "--global.checkNewVersion=false",
            "--api.insecure",
            f"--providers.docker.endpoint=unix://{directory}/docker.sock",
        ]
        query = [*inside, "curl", "-s", "--noproxy", "*", "http://127.0.0.1:8080/api/http/services"]
        with subprocess.Popen(
            [*inside, "traefik", *flags], env={"PATH": os.environ["PATH"]}
        ) as proxy:
            try:
                wait_until(
                    lambda: (
                        b"shop@docker"
                        in subprocess.run(query, capture_output=True, check=False).stdout
                    )
                )
                [address] = upstreams(proxy.pid)["shop.test",]
                assert f'"http://{address}"' in machine.run(*query)
                machine.run("docker", "stop", "-t", "0", "shop")
                assert upstreams(proxy.pid) == {("shop.test",): ["shop:81"]}
            finally:
                proxy.kill()
