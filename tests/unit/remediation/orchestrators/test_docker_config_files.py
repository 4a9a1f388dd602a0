"""Which mounted files count as configuration, how they are checked, and where Compose sets a value."""

from pathlib import Path, PurePosixPath

import pytest

from engine.core.redaction import redact_configuration
from engine.integrations.docker.config_rules import BindMount, bind_mounts
from engine.integrations.docker.mounted_files import MountedFiles
from engine.integrations.docker.parts import parts_of
from engine.integrations.docker.source_lines import lines_setting
from engine.integrations.docker.spec import ContainerSpec, Definition
from engine.integrations.docker.validators import validation_command
from engine.observe.changes.diffs import masked_diff
from engine.observe.changes.read.files import FileReader
from engine.observe.changes.undo_risks import undo_risks


@pytest.mark.parametrize(
    ("target", "is_read_only", "config", "others"),
    [
        ("/etc/nginx", False, "nginx.conf sites/default", "error.log tls.key site.pem .x.swp"),
        ("/app", False, "config/database.yml", "compose.yaml uploads/a.yml app.py state.toml"),
        ("/config", False, "app.ini", "app.db state.json logs/a.conf"),
        ("/data", False, "", "nodes.conf dump.rdb user.yaml"),
        ("/srv/proxy", True, "proxy.toml", "index.html"),
    ],
)
def test_data_and_logs_are_not_configuration(
    tmp_path: Path, target: str, is_read_only: bool, config: str, others: str
) -> None:
    for name in f"{config} {others}".split():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("text")
    (tmp_path / "link.conf").symlink_to(__file__)
    mount = BindMount(str(tmp_path), PurePosixPath(target), is_read_only)

    reading = MountedFiles("web", FileReader()).read([mount], 0, {}, ())

    assert {it.name for it in reading.parts} == {str(tmp_path / it) for it in config.split()}


def test_the_hosts_own_directories_are_not_a_services_configuration() -> None:
    sources = ("/", "/etc", "/var/run/docker.sock", "/etc/localtime", "/etc/shop")
    mounts = [{"Type": "bind", "Source": it, "Destination": "/etc/x"} for it in sources]

    assert [it.source for it in bind_mounts({"Mounts": mounts})] == ["/etc/shop"]


def test_added_and_deleted_files_are_reported(tmp_path: Path) -> None:
    old, new = tmp_path / "old.conf", tmp_path / "new.conf"
    old.write_text("old")
    mounts = [BindMount(str(tmp_path), PurePosixPath("/etc/web"), is_read_only=True)]
    files = MountedFiles("web", FileReader())
    (first,) = files.read(mounts, 0, {}, ()).parts
    old.rename(new)

    reading = files.read(mounts, 0, {first.key: first}, ())

    assert "created" not in first.restore
    assert [it.restore["created"] for it in reading.parts] == [str(new)]
    assert reading.removed == (first.key,)


def test_a_single_file_keeps_its_inode_and_a_secret_is_not_copied(tmp_path: Path) -> None:
    mounts = []
    for name, target in (("web.conf", "/etc/web.conf"), ("db", "/run/secrets/db")):
        (tmp_path / name).write_text("made-up")
        mounts.append(BindMount(str(tmp_path / name), PurePosixPath(target), is_read_only=True))

    config, secret = MountedFiles("web", FileReader()).read(mounts, 0, {}, ()).parts

    assert "in_place" in config.restore
    assert not secret.restore
    assert b"made-up" not in secret.content


@pytest.mark.parametrize(
    ("entrypoint", "command", "check"),
    [
        ("/entry.sh", "nginx -c /n.conf", "/entry.sh nginx -t -q -c /n.conf"),
        ("", "haproxy -W -db -f a -f b", "haproxy -c -f a -f b"),
        ("/usr/bin/caddy", "run --config=/c", "/usr/bin/caddy validate --config=/c"),
        ("", "exporter --target nginx", ""),
    ],
)
def test_a_server_checks_the_files_that_it_would_read(
    entrypoint: str, command: str, check: str
) -> None:
    assert validation_command(entrypoint.split(), command.split()) == tuple(check.split())


def test_a_value_is_traced_through_an_interpolated_variable() -> None:
    bad, good = (
        parts_of(
            "web", ContainerSpec("sha256:1", "shop:1", (f"URL=pg://{it}/x",), Definition()), {}
        )
        for it in ("wrong", "db")
    )
    files = {"compose.yaml": "  URL: pg://${HOST}/x\n", ".env": "OTHER=wrong\nHOST=wrong\n"}

    assert lines_setting(bad[1], good[1], files) == [".env:2"]


@pytest.mark.parametrize(
    ("labels", "networks", "line"),
    [({"a.port": "81"}, "proxy", 8), ({}, "proxy", 7), ({"a.port": "80"}, "default", 5)],
)
def test_a_label_or_network_is_found_in_its_own_service(labels, networks, line):
    text = "services:\n  db:\n    networks: [default]\n    labels: [a.port=81]\n  web:\n    image: x\n    labels:\n    - a.port=81\n"
    bad, good = (
        parts_of("web", ContainerSpec("1", "x", (), Definition({"Labels": own}, {}, {it: {}})), {})[
            2
        ]
        for own, it in ((labels, networks), ({"a.port": "80"}, "proxy"))
    )

    assert lines_setting(bad, good, {"c.yaml": text}, "web") == [f"c.yaml:{line}"]


def two_images(*binds: str):
    ids = (f"sha256:{it * 4}" for it in ("3f9a1c07be52d846", "c81e728d9d4c2f63"))
    definition = Definition(host={"Binds": binds})
    return [parts_of("web", ContainerSpec(it, "shop", (), definition), {})[0] for it in ids]


def test_a_diff_shows_the_ids_of_the_images() -> None:
    diff = masked_diff(*two_images(), redact_configuration)

    assert "-ID: sha256:3f9a1c07be52\n+ID: sha256:c81e728d9d4c\n" in diff


def test_only_a_writable_data_mount_may_have_been_migrated() -> None:
    harmless = ("seed:/seed:z,ro", "/a:/etc/a.ini", "logs:/var/log/app", "/s:/var/run/docker.sock")

    assert undo_risks(*two_images(*harmless)) == ()
    for bind in ("data:/data:rw", "/srv/db:/app/db", "data:/etc/app", "/a:/etc/app"):
        assert undo_risks(*two_images(*harmless, bind)) == ("possible-migration",)
