"""``inspect`` explains the faults of real Compose projects behind Traefik, nginx and Caddy, in images without a shell."""

import json
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
import yaml

from tests.fleet.docker_machine import (
    _with_libraries,
    compose_tool,
    docker_machine,
    needs_compose,
)
from tests.programs import installed
from tests.until import wait_until

PROGRAMS = ("nginx", "traefik", "caddy", "true", "false")
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(600),
    *needs_compose("curl", *PROGRAMS),
]
MAIN = Path(__file__).parents[2] / "main.py"
NGINX = """daemon off; pid /data/pid; error_log stderr; events {{}}
http {{ access_log off; proxy_connect_timeout 2s;
  client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp;
  server {{ listen {listen}; server_name {name};
    location / {{ {action}; }}
}} }}
"""
RULE, PORT = "traefik.http.routers.shop.rule", "traefik.http.services.shop.loadbalancer.server.port"
LABELS = {RULE: "Host(`shop.test`)", PORT: "8000"}


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    with docker_machine(directory := tmp_path_factory.mktemp("d")) as machine:
        (directory / "passwd").write_text("root:x:0:0::/tmp:\nweb:x:1234:1234:::\n")
        (empty := directory / "empty").mkdir()
        empty.chmod(0o777)
        programs = {Path(installed(it)) for it in PROGRAMS}
        with tarfile.open(directory / "image.tar", "w", dereference=True) as image:
            for it in _with_libraries(*PROGRAMS):
                image.add(it, f"/bin/{it.name}" if it in programs else str(it))
            for source, name in (
                (directory / "passwd", "/etc/passwd"),
                (empty, "/tmp"),
                (empty, "/data"),
            ):
                image.add(source, name)
        machine.run("docker", "import", str(directory / "image.tar"), "servers")
        machine.run("docker", "network", "create", "--subnet=10.99.0.0/24", "front")
        yield machine


class Host:
    def __init__(self, machine, directory):
        self.machine, self.directory = machine, directory
        self.inside = ("nsenter", f"--target={machine.init}", "--all")

    def mount(self, name, text):
        (self.directory / name).write_text(text)
        return f"{self.directory / name}:/etc/{name}:ro"

    def nginx(self, file, listen="8000", name="_", action="return 200 ok"):
        mount = self.mount(file, NGINX.format(listen=listen, name=name, action=action))
        return {
            "command": ["nginx", "-e", "stderr", "-c", f"/etc/{file}"],
            "user": "web",
            "volumes": [mount, "data:/data"],
        }

    def up(self, project, **services):
        shared = {"image": "servers", "networks": ["front"], "stop_signal": "SIGKILL"}
        content = {
            "services": {name: shared | it for name, it in services.items()},
            "networks": {"front": {"external": True}},
            "volumes": {"data": {}},
        }
        (file := self.directory / f"{project}.yaml").write_text(yaml.safe_dump(content))
        self.machine.run(
            *compose_tool(), "-p", project, "-f", str(file), "up", "-d", "--force-recreate"
        )

    def app(self, listen="8000", **settings):
        self.up("shop", app=self.nginx("app.conf", listen) | {"labels": LABELS} | settings)

    def proxy(self, kind, upstream="app:8000", **settings):
        if kind == "traefik":
            socket = f"{self.machine.directory}/docker.sock:/var/run/docker.sock"
            own = {
                "command": ["traefik", "--providers.docker", "--global.checkNewVersion=false"],
                "volumes": [socket],
                "labels": {"traefik.enable": "false"},
            }
        elif kind == "caddy":
            mount = self.mount("Caddyfile", f"http://shop.test {{\n reverse_proxy {upstream}\n}}\n")
            own = {"command": ["caddy", "run", "--config", "/etc/Caddyfile"], "volumes": [mount]}
        else:
            own = self.nginx("edge.conf", "80", "shop.test", f"proxy_pass http://{upstream}")
        self.up(
            "edge",
            **{kind: own | settings | {"networks": {"front": {"ipv4_address": "10.99.0.200"}}}},
        )

    def awaits(self, *statuses):
        curl = (
            *self.inside,
            "curl",
            "-so/dev/null",
            "-m10",
            "--noproxy",
            "*",
            "-w%{http_code}",
            "-HHost: shop.test",
            "10.99.0.200",
        )
        wait_until(
            lambda: int(subprocess.run(curl, capture_output=True, check=False).stdout) in statuses
        )

    def walk(self):
        command = (*self.inside, sys.executable, MAIN, "inspect", "shop.test", "--json")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)["walks"][0]

    def cause(self, check, *statuses):
        self.awaits(*statuses)
        walk = self.walk()
        cause = walk["cause"] or {}
        assert (walk["state"], cause.get("check"), cause.get("is_confirmed")) == (
            "down",
            check,
            True,
        ), json.dumps(walk)
        return cause

    def position(self, file, text):
        lines = (self.directory / file).read_text().splitlines()
        return f"{self.directory / file}:{next(at for at, it in enumerate(lines, 1) if text in it)}"


@pytest.fixture
def host(machine, tmp_path):
    yield Host(machine, tmp_path)
    for it in tmp_path.glob("*.yaml"):
        machine.run(*compose_tool(), "-p", it.stem, "-f", str(it), "down", "--volumes")
        it.unlink()


def test_a_wrong_label_is_named_with_its_line(host):
    host.proxy("traefik")
    host.app()
    host.awaits(200)
    assert host.walk()["state"] == "up"
    host.app(labels=LABELS | {"traefik.http.routers.shop.middlewares": "gone"})
    assert host.position("shop.yaml", "middlewares") in host.cause("walk.label", 404)["summary"]
    host.app(labels=LABELS | {"traefik.http.middlewares.zip.squeeze": "true"})
    summary = host.cause("walk.label", 404)["summary"]
    assert "field not found" in summary
    assert host.position("shop.yaml", "squeeze") in summary
    host.app(labels=LABELS | {PORT: "8001"})
    assert host.position("shop.yaml", "8001") in host.cause("walk.address", 502)["summary"]


@pytest.mark.parametrize(
    ("program", "interval", "check"),
    [
        ("true", "1h", "walk.starting"),
        ("false", "1s", "walk.unhealthy"),
        ("curl", "1s", "walk.health_check"),
    ],
)
def test_a_route_waits_for_the_health_check(host, program, interval, check):
    host.proxy("traefik")
    host.app(healthcheck={"test": ["CMD", program], "interval": interval, "retries": 1})
    wait_until(lambda: program == "true" or "unhealthy" in host.machine.run("docker", "ps"))
    host.cause(check, 404)


def test_a_stopped_or_removed_container_keeps_its_site(host):
    host.proxy("traefik")
    host.app()
    host.machine.run("docker", "stop", "shop-app-1")
    assert host.cause("walk.stopped", 404)["next_command"] == "docker start shop-app-1"
    host.machine.run("docker", "rm", "shop-app-1")
    assert host.position("shop.yaml", " app:") in host.cause("walk.no_container", 404)["summary"]


def test_the_volume_of_a_dead_container_is_tested_as_its_user(host):
    host.proxy("traefik")
    host.app()
    host.machine.run("docker", "stop", "shop-app-1")
    (host.machine.directory / "data/volumes/shop_data/_data").chmod(0o700)
    host.machine.run("docker", "start", "shop-app-1")
    host.machine.run("docker", "wait", "shop-app-1")
    summary = host.cause("walk.permission", 404)["summary"]
    assert all(it in summary for it in ("user 1234", "owner 0:0", "volume shop_data"))


def test_nginx_keeps_the_address_of_a_recreated_backend_until_the_printed_reload(host):
    host.app()
    host.proxy("nginx")
    host.awaits(200)
    host.app(networks={"front": {"ipv4_address": "10.99.0.77"}})
    cause = host.cause("walk.stale_address", 502, 504)
    assert host.position("edge.conf", "proxy_pass") in cause["summary"]
    host.machine.run(*cause["next_command"].split())
    host.awaits(200)


def test_a_backend_of_caddy_is_found_by_its_name(host):
    host.proxy("caddy")
    host.app("127.0.0.1:8000")
    assert "127.0.0.1:8000" in host.cause("walk.address", 502)["summary"]
    host.app("8001")
    assert host.position("Caddyfile", "app:8000") in host.cause("walk.address", 502)["summary"]
    host.app(networks=["default"])
    host.awaits(502)
    # This machine has no name server, so the lookup may get no answer and confirm nothing.
    cause = host.walk()["cause"]
    assert cause["check"] == "walk.network"
    assert host.position("shop.yaml", "  networks:") in cause["summary"]


def test_a_published_port_that_leads_to_no_listener_is_an_outage(host):
    host.app()
    host.proxy("nginx", ports=["80:8080"])
    assert host.position("edge.yaml", "ports:") in host.cause("walk.address", 200)["summary"]
    host.proxy("nginx", ports=["80:80"])
    host.awaits(200)
    assert host.walk()["state"] == "up"


def test_a_site_that_a_deploy_has_dropped_is_still_explained(host):
    host.proxy("traefik")
    host.app()
    host.app(labels=LABELS | {RULE: "Host(`shpo.test`)"})
    host.awaits(404)
    walk = host.walk()
    assert walk["state"] == "unknown"  # No name server sends visitors here.
    assert host.position("shop.yaml", "shpo") in walk["cause"]["summary"]


def test_the_route_of_a_second_proxy_is_tested_from_that_proxy(host):
    def deploy(port):
        action = f"return 404; }} location = / {{ proxy_pass http://app:{port}"
        web = {
            "labels": LABELS | {"traefik.docker.network": "front"},
            "networks": ["front", "default"],
            "depends_on": ["app"],
        }
        host.up(
            "shop",
            web=host.nginx("web.conf", action=action) | web,
            app=host.nginx("app.conf", "9000") | {"networks": ["default"]},
        )

    host.proxy("traefik")
    deploy(9000)
    host.awaits(200)
    assert [it for it in host.walk()["steps"] if it["result"] == "failed"] == []
    deploy(9001)
    summary = host.cause("walk.address", 502)["summary"]
    assert summary.startswith("shop-web-1 connects to port 9001 of shop-app-1")
