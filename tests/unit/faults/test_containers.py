"""Container faults change one thing in a Compose project, and only that thing counts as named."""

import difflib
from pathlib import Path

import pytest
import yaml

from lab.faults.container_planning import Service, Volume, plan_changes, wrong_values
from lab.faults.docker_host import require_docker_fleet
from lab.faults.scoring import Attempt, is_wrong, names_target
from lab.faults.server import NotInFleet
from tests.unit.faults.test_generator import fake_proc

BASE, OVERRIDE = "/srv/shop/compose.yaml", "/srv/shop/override.yaml"
FILES = {
    BASE: """\
x-common: &common
  env_file: app.env
services:
  app:
    <<: *common
    environment:
      STORE: db:5432
      SECRET: ${PASSWORD}
    labels:
      - route.port=3000
    ports: ["80:3000"]
    networks: [default, proxy]
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, curl, "http://localhost:3000/"]}
  db:
    <<: *common
  job:
    <<: *common
""",
    OVERRIDE: "services:\n  db: {user: store, command: [serve, --bind=0.0.0.0:5432]}\n",
    "/srv/shop/app.env": "MODE=fast\n",
    "/srv/shop/.env": "UNUSED=1\nPASSWORD=made-up\n",
}
SERVICES = [
    Service(
        "shop",
        "app",
        (BASE, OVERRIDE),
        ("proxy", "shop_default"),
        (Volume("shop_data", "/volumes/shop_data/_data", "/data"),),
        ("run",),
        {"STORE": "db:5432", "LISTEN": "0.0.0.0:3000"},
    ),
    Service("shop", "db", (BASE, OVERRIDE), ("shop_default",)),
    Service("shop", "job", (BASE, OVERRIDE), is_listening=False),
]
PLAN = {it.fault.label: it for it in plan_changes(SERVICES, FILES, 1)}
HOST, OWNER = "variable shop-app STORE host", "owner shop-app shop_data"


def test_the_seed_decides_only_the_order() -> None:
    first, second = plan_changes(SERVICES[::-1], FILES, 1), plan_changes(SERVICES, FILES, 2)
    assert list(PLAN.values()) == first != second
    assert set(first) == set(second)


def test_every_edit_changes_one_line() -> None:
    for edit in filter(None, (it.edit for it in PLAN.values())):
        before = FILES[edit.file]
        lines = difflib.ndiff(before.splitlines(), edit.apply(before).splitlines())
        assert sorted(it[0] for it in lines if it[0] in "+-") in (["+"], ["+", "-"]), edit


@pytest.mark.parametrize(
    ("label", "key", "value"),
    [
        (HOST, "environment", {"STORE": "db-v2:5432", "SECRET": "${PASSWORD}"}),
        ("label shop-app route.port port", "labels", ["route.port=3007"]),
        ("command shop-app --fast-start", "command", ["run", "--fast-start"]),
        ("command shop-db --bind address", "command", ["serve", "--bind=127.0.0.1:5432"]),
        ("user shop-app", "user", "4242"),
        ("user shop-db", "user", "4242"),
        ("read-only shop-db", "read_only", True),
        ("mount shop-app /data ro", "volumes", ["data:/data:ro"]),
        ("publish shop-app 80:3000 host", "ports", ["87:3000"]),
        ("leave shop-app proxy", "networks", ["default"]),
        ("leave shop-db shop_default", "network_mode", "bridge"),
    ],
)
def test_an_edit_sets_one_key(label: str, key: str, value: object) -> None:
    edit = PLAN[label].edit
    assert edit
    expected = yaml.safe_load(FILES[edit.file])
    expected["services"][PLAN[label].fault.unit.removeprefix("shop-")][key] = value
    assert yaml.safe_load(edit.apply(FILES[edit.file])) == expected


def test_a_shared_line_is_one_fault_and_unused_things_are_spared() -> None:
    assert [sum(word in it for it in PLAN) for word in ("MODE", "UNUSED", "job")] == [1, 0, 0]


def test_each_part_of_a_url_is_changed_alone() -> None:
    assert [it[1] for it in wrong_values("db://db:pw@db:5432/db", ["db"])] == [
        "db://db:pw-v2@db:5432/db",
        "db://db:pw@db-v2:5432/db",
        "db://db:pw@db:5439/db",
    ]


@pytest.mark.parametrize(
    ("label", "text", "is_named"),
    [
        (HOST, "STORE is wrong.", True),
        (HOST, "cannot resolve db-v2.", True),
        (HOST, f"See {BASE}:7.", True),
        (HOST, "line 7 of compose.yaml", True),
        (HOST, f"{BASE} and {BASE}:70", False),
        (HOST, "/srv/blog/compose.yaml:7", False),
        (HOST, "STORE_NAME", False),
        ("variable shop-app .env PASSWORD value", "SECRET is rejected", True),
        ("variable shop-app LISTEN address", "listens on 127.0.0.1:3000", True),
        ("label shop-app route.port port", "Nothing listens on 172.18.0.2:3007.", True),
        ("label shop-app route.port port", "after 3007 ms", False),
        ("leave shop-app proxy", "is not on the network proxy.", True),
        ("duplicate shop-app db on proxy", "db resolves to spare-1", True),
        (OWNER, "cannot write to /data.", True),
        (OWNER, "/var/data and /database", False),
    ],
)
def test_only_the_changed_thing_is_named(label: str, text: str, *, is_named: bool) -> None:
    assert names_target(text, PLAN[label].fault) is is_named


def test_services_and_ordinary_words_name_no_fault() -> None:
    text = "The proxy cannot reach shop-app-1 (app) or db. A user ran a command on the network."
    assert not [label for label, it in PLAN.items() if names_target(text, it.fault)]


@pytest.mark.parametrize(
    ("label", "cause", "is_down", "expected"),
    [
        (HOST, "shop-app-1 cannot connect to its database.", False, False),
        (HOST, "shop-app-1 has exited with code 1.", True, False),
        (HOST, "shop-app-1 has exited with code 1.", False, True),
        (HOST, "shop-app-1 is unhealthy, so it has no route.", False, True),
        (HOST, "shop-db-1 is not running.", True, True),
        (HOST, "shop-job-1 cannot connect to app:3000.", False, False),
        (HOST, "blog-app-1 cannot connect to its database.", False, True),
        (HOST, "shop-app-1 lacks /usr/sbin/sendmail.", False, True),
        (HOST, "A firewall blocks db-v2.", False, True),
        (HOST, "shop-app-1 listens only on its loopback.", False, True),
        (HOST, "db-v2 rejects the login of shop-app-1.", False, True),
        (OWNER, "blog-app-1 cannot read /data.", False, True),
        (OWNER, "shop-app-1 logs “/data/x: Permission denied”.", False, False),
        (OWNER, "shop-app-1 crashed, because it ran out of memory.", True, True),
    ],
)
def test_a_true_effect_on_the_changed_service_is_not_wrong(
    label: str, cause: str, *, is_down: bool, expected: bool
) -> None:
    attempt = Attempt(
        PLAN[label].fault,
        down_units=("shop-app",) if is_down else (),
        touched_units=("shop-app",),
        unit_aliases={"shop-app": ("shop-app-1",)},
    )
    assert is_wrong(cause, "", attempt) is expected


@pytest.mark.parametrize(
    ("init", "network"), [("/sbin/init", "fleet"), ("/fleet/files/boot.sh", "machine")]
)
def test_any_other_docker_host_is_refused(tmp_path: Path, init: str, network: str) -> None:
    proc = fake_proc(tmp_path, "", "ext4", network)
    (proc / "1/cmdline").write_text(f"bash\0{init}\0")
    with pytest.raises(NotInFleet):
        require_docker_fleet(Path("/fleet"), proc)
