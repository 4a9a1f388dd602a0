"""The fault generator learns from traces, plans by its seed, and runs only inside a fleet."""

from pathlib import Path

import pytest

from lab.faults.planning import Fault, in_pairs, plan_faults, touched_units, with_port_moved
from lab.faults.server import NotInFleet, require_fleet
from lab.faults.usage import Connection, FileUse, Usage, parse_listeners, parse_trace, routes_of

TRACE = """\
openat(AT_FDCWD</>, "/etc/enabled/shop", O_RDONLY|O_CLOEXEC) = 5</etc/available/shop>
openat(AT_FDCWD</srv>, "shop.db", O_RDWR|O_CREAT, 0644) = 6</srv/shop.db>
openat(AT_FDCWD</>, "/etc/missing", O_RDONLY) = -1 ENOENT (No such file or directory)
openat(AT_FDCWD</>, "/etc", O_RDONLY|O_DIRECTORY) = 7</etc>
connect(8<TCP:[1]>, {sa_family=AF_INET, sin_port=htons(5432), sin_addr=inet_addr("127.0.0.1")}, 16) = -1 EINPROGRESS (Operation now in progress)
connect(9<UDP:[2]>, {sa_family=AF_INET, sin_port=htons(53), sin_addr=inet_addr("192.0.2.53")}, 16) = 0
connect(9<UDP:[2]>, {sa_family=AF_INET, sin_port=htons(443), sin_addr=inet_addr("192.0.2.1")}, 16) = 0
connect(9<UNIX-STREAM:[3]>, {sa_family=AF_UNIX, sun_path="/run/php.sock"}, 110) = 0
"""
FILES = frozenset(
    {
        FileUse("shop", "/etc/available/shop", "/etc/enabled/shop", is_written=False),
        FileUse("shop", "/srv/shop.db", "/srv/shop.db", is_written=True),
    }
)
CONNECTIONS = frozenset({Connection("shop", "127.0.0.1:5432"), Connection("shop", "/run/php.sock")})
USAGE = Usage(FILES, frozenset(), CONNECTIONS, {"*:5432": "db", "/run/php.sock": "php"})


def test_a_trace_yields_successful_opens_stream_connections_and_resolvers() -> None:
    connections = {*CONNECTIONS, Connection("shop", "192.0.2.53:53")}
    assert parse_trace("shop", TRACE.splitlines()) == (set(FILES), connections)


def test_listeners_are_read_with_their_process() -> None:
    line = 'tcp LISTEN 0 511 127.0.0.1:1880 0.0.0.0:* users:(("node red",pid=140,fd=18))'
    assert parse_listeners(line) == {"127.0.0.1:1880": 140}


def test_the_seed_decides_only_the_order() -> None:
    assert plan_faults(USAGE, 1) == plan_faults(USAGE, 1) != plan_faults(USAGE, 2)
    assert sorted(plan_faults(USAGE, 1)) == sorted(plan_faults(USAGE, 2))


def test_a_written_file_is_only_forbidden() -> None:
    assert [it.action for it in plan_faults(USAGE, 1) if it.target == "/srv/shop.db"] == ["forbid"]


def test_a_remote_dependency_is_only_cut_off_and_system_files_are_spared() -> None:
    files = frozenset({FileUse("shop", "/etc/passwd", "/etc/passwd", is_written=False)})
    usage = Usage(files, files, frozenset({Connection("shop", "192.0.2.1:80")}), {"*:80": "web"})
    plan = {it.action: touched_units(it, usage) for it in plan_faults(usage, 1)}
    assert plan == {"block": set(), "refuse": set(), "strand": {"shop"}}


def test_each_route_but_the_front_page_is_broken_by_its_fixed_part():
    routes = routes_of(["/", "/?p={n}", "/events/{n}/seats", "/login"])
    plan = plan_faults(Usage(frozenset(), frozenset(), frozenset(), {}, routes), 1)
    assert sorted(it.label for it in plan) == [
        "block /events/",
        "block /login",
        "refuse /events/",
        "refuse /login",
    ]


def test_the_faults_of_a_pair_share_no_target_and_no_unit():
    hang, block, other = (
        Fault("hang", "address", "127.0.0.1:5432", "db"),
        Fault("block", "address", "127.0.0.1:5432", "db"),
        Fault("move", "address", "/run/db.sock", "db"),
    )
    assert list(in_pairs([hang, block, other], USAGE)) == [(block, other)]


def test_a_service_with_two_addresses_is_hung_once() -> None:
    usage = Usage(FILES, FILES, CONNECTIONS, {"*:5432": "db", "/run/php.sock": "db"})
    hangs = [(it.target, *it.aliases) for it in plan_faults(usage, 1) if it.action == "hang"]
    assert hangs == [("/run/php.sock", "127.0.0.1:5432")]


def test_a_file_touches_all_its_readers_and_a_firewall_rule_touches_nothing() -> None:
    assert touched_units(Fault("forbid", "path", "/srv/shop.db", "job"), USAGE) == {"job", "shop"}
    assert not touched_units(Fault("block", "address", "127.0.0.1:5432", "db"), USAGE)


def test_a_port_moves_only_where_it_is_set() -> None:
    assert with_port_moved(b"# 80\nListen 80\n8080\n", 80, 81) == b"# 80\nListen 81\n8080\n"


def fake_proc(directory: Path, environ: str, root: str, network: str) -> Path:
    for process in ("1", "self"):
        (directory / process / "ns").mkdir(parents=True)
        for name in ("mnt", "net", "pid"):
            target = network if (process, name) == ("self", "net") else "fleet"
            (directory / process / "ns" / name).symlink_to(target)
    (directory / "1/environ").write_text(f"{environ}\0")
    (directory / "self/mounts").write_text(f"server / {root} rw 0 0\n")
    return directory


def test_the_server_of_a_fleet_is_accepted(tmp_path: Path) -> None:
    require_fleet(fake_proc(tmp_path, "container=reference-fleet", "overlay", "fleet"))


@pytest.mark.parametrize(
    ("environ", "root", "network"),
    [
        ("container=docker", "overlay", "fleet"),
        ("container=reference-fleet", "ext4", "fleet"),
        ("container=reference-fleet", "overlay", "machine"),
    ],
)
def test_any_other_location_is_refused(
    tmp_path: Path, environ: str, root: str, network: str
) -> None:
    with pytest.raises(NotInFleet):
        require_fleet(fake_proc(tmp_path, environ, root, network))
