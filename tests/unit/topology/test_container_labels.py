"""A wrong label that Traefik does not log is named with its line, and its site stays on the map."""

import pytest

from engine.integrations.docker.compose_files import defined_services
from engine.integrations.traefik.configuration import parse
from engine.observe.topology.proxy.directives import ConfigSource, Container

FLAGS = (
    "--providers.docker.exposedbydefault=false",
    "--entrypoints.web.address=:80",
    "--entrypoints.web.http.redirections.entrypoint.to=secure",
    "--entrypoints.secure.address=:443",
)
ROUTER = "traefik.http.routers.shop"


def container(name, changes=(), router=""):
    own = f"traefik.http.routers.{router or name}"
    labels = {
        "traefik.enable": "true",
        f"{own}.rule": f"Host(`{name}.test`)",
        f"{own}.entrypoints": "secure",
        f"{own}.tls": "true",
        **dict(changes),
    }
    return Container(
        name, {key: it for key, it in labels.items() if it}, {"front": "10.0.0.2"}, frozenset({80})
    )


def read(*containers):
    config = parse(
        ConfigSource(["none"], lambda _: (), FLAGS, {}, "/", lambda _: [], lambda _: containers)
    )
    secure = {
        name
        for it in config.hosts
        if it.bindings[0].is_tls and it.bindings[0].port == 443
        for name in it.names
    }
    return secure, {it.container: it.problem for it in config.labelled_routes if it.problem}


@pytest.mark.parametrize(
    "changes",
    [
        {"traefik.enable": ""},
        {f"{ROUTER}.tls": ""},
        {f"{ROUTER}.entrypoints": "https"},
        {f"{ROUTER}.entrypoints": "web"},
    ],
    ids=str,
)
def test_the_wrong_label_is_named(changes):
    sites, problems = read(container("shop", changes), container("blog"))
    assert sites == {"shop.test", "blog.test"}
    assert {name: it.label for name, it in problems.items()} == {"shop": next(iter(changes))}


@pytest.mark.parametrize(
    "changes",
    [
        {f"{ROUTER}.rule": 'Host("shop.test") && (PathPrefix(`/`) || !Method(`PUT`))'},
        {
            f"{ROUTER}.middlewares": "zip,login@consul",
            "traefik.http.middlewares.zip.compress": "true",
        },
        {f"{ROUTER}.service": "api@internal", f"{ROUTER}.tls.domains[0].main": "shop.test"},
        {f"{ROUTER}-http.rule": "Host(`shop.test`)", f"{ROUTER}-http.entrypoints": "web"},
    ],
    ids=str,
)
def test_valid_labels_have_no_problem(changes):
    assert read(container("shop", changes)) == ({"shop.test"}, {})


@pytest.mark.parametrize(
    "changes",
    [
        {f"{ROUTER}.rule": "Host('shop.test')"},
        {f"{ROUTER}.rule": "Host(`shop.test`"},
        {f"{ROUTER}.rules": "Host(`shop.test`)", f"{ROUTER}.rule": ""},
        {f"{ROUTER}.middlewares": "gone@file"},
        {f"{ROUTER}.service": "gone"},
        {"traefik.http.services.shop.loadbalancer.port": "80"},
        {"traefik.http.services.shop.loadbalancer.server.port": "http"},
    ],
    ids=str,
)
def test_a_site_stays_on_the_map_with_a_label_that_traefik_refuses(changes):
    assert read(container("shop", changes)) == ({"shop.test"}, {})


def test_two_routers_of_one_name_keep_both_sites():
    sites, _ = read(container("shop"), container("copy", router="shop"))
    assert sites == {"shop.test", "copy.test"}


def services(text):
    files = {
        "/p/compose.yaml": text,
        "/p/.env": "# Site\r\nexport SITE='a.test'\r\n",
        "/p/app.env": "A=1",
    }
    return defined_services("/p", ["compose.yaml"], [".env"], lambda it: files.get(it, ""))


def test_a_setting_has_the_lines_of_its_anchor_and_its_variables():
    text = "x: &x\n  user: web\nservices:\n  app:\n    <<: *x\n    env_file: ./app.env\n    labels:\n      - rule=${SITE}:${PORT:-80}\n"
    app = services(text)["app"]
    assert app.labels == {"rule": "a.test:80"}
    assert [app.positions[it] for it in ("user", "labels/rule", "environment/A")] == [
        "/p/compose.yaml:2",
        "/p/compose.yaml:8, /p/.env:2",
        "/p/app.env:1",
    ]


@pytest.mark.parametrize(
    "text",
    ["", "services: [", "services: 3", "services: &a {<<: *a}", "[" * 2_000, "\0"],
    ids=range(6),
)
def test_an_invalid_file_defines_no_service(text):
    assert services(text) == {}
