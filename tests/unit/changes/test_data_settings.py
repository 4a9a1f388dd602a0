"""An undo asks first unless it is known to leave the data and the rights of a service as they are."""

import pytest

from engine.core.types import ChangeKind
from engine.integrations.docker.parts import parts_of
from engine.integrations.docker.spec import ContainerSpec, Definition
from engine.integrations.kubernetes.changes.objects import object_part, workload_parts
from engine.observe.changes.data_settings import NamedDatabase, may_move_data, named_database
from engine.observe.changes.host.releases import is_migration
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.read.host.trees import compare_releases
from engine.observe.changes.undo_risks import (
    DATA_LOCATION,
    MOUNTS,
    PERMISSIONS,
    POSSIBLE_MIGRATION,
    undo_risks,
)


def part(name, text):
    kinds = {"env": ChangeKind.ENVIRONMENT, "service": ChangeKind.UNIT}
    kind = kinds.get(name.rpartition(".")[2], ChangeKind.CONFIG)
    form = ContentFormat.VARIABLES if kind is ChangeKind.ENVIRONMENT else ContentFormat.TEXT
    return Part(service="crm", kind=kind, name=name, content=f"{text}\n".encode(), format=form)


def risks(name, saved, current):
    return undo_risks(part(name, current), part(name, saved))


@pytest.mark.parametrize(
    ("name", "saved", "current"),
    [
        (".env", "PGDATABASE=crm", "PGDATABASE=leads"),
        (".env", "DB_PORT=5432", "DB_PORT=5433"),
        (".env", "REDIS_DB=0", "REDIS_DB=4"),
        (".env", "INVOICES_BUCKET=old", "INVOICES_BUCKET=new"),
        (".env", "USE_S3=false", "USE_S3=true"),
        (".env", "RAILS_ENV=staging", "RAILS_ENV=production"),
        (".env", "ABLAGE=/mnt/a", "ABLAGE=/mnt/b"),
        (".env", "LEADS=leads_v1", "LEADS=leads_v2"),
        (".env", "TNS_ALIAS=east", "TNS_ALIAS=west"),
        (".env", "NFS_EXPORT=scans", "NFS_EXPORT=faxes"),
        (".env", "HEALTH_PLANS_URL=https://a.test", "HEALTH_PLANS_URL=https://b.test"),
        (".env", "RBD_POOL=slow", "RBD_POOL=quick"),
        (".env", "STORE_IN_MEMORY=yes", "STORE_IN_MEMORY=no"),
        (".env", "DB_HOST=a\nDB_HOST=b", "DB_HOST=b\nDB_HOST=a"),
        (".env", "SCANS=/mnt/Scans", "SCANS=/mnt/scans"),
        ("crm.yml", "schema: Leads", "schema: leads"),
        ("crm.yml", "ring:\n- east", "ring:\n- west"),
        ("server.properties", "log.dirs=/a", "log.dirs=/b"),
        (
            "crm.service",
            "ExecStart=/bin/crm --in /a --out /b",
            "ExecStart=/bin/crm --in /b --out /a",
        ),
        ("crm.service", "ExecStart=/bin/crm east", "ExecStart=/bin/crm west"),
        (".env", "LOG_DB=a", "LOG_DB=b"),
        (".env", "WORKER_DB=1", "WORKER_DB=2"),
        (".env", "POOL_PORT=6432", "POOL_PORT=6433"),
        (".env", "", "export SEARCH=http://10.0.0.7:9200"),
        ("crm.yml", "database:\n  name: crm", "database:\n  name: leads"),
        ("crm.yml", "database:\n  port: 5432", "database:\n  port: 5433"),
        ("crm.yml", "seeds:\n- a.test:7000", "seeds:\n- b.test:7000"),
        ("crm.yml", "main:\n  db: a\ncopy:\n  db: b", "main:\n  db: b\ncopy:\n  db: a"),
        ("crm.json", '{"store": "one"}', '{"store": "two"}'),
        ("wp-config.php", "define('DB_NAME', 'blog');", "define('DB_NAME', 'news');"),
        ("my.cnf", "[mysqld]\ndatadir = /a", "[mysqld]\ndatadir = /b"),
        ("pgbouncer.ini", "[databases]\ncrm = host=a", "[databases]\ncrm = host=b"),
        ("crm.service", "[Service]\nEnvironment=DB_HOST=a", "[Service]\nEnvironment=DB_HOST=b"),
        ("crm.service", "Environment=MAX_JOBS=1 DB=a", "Environment=MAX_JOBS=1 DB=b"),
        ("crm.service", "ExecStart=/bin/crm --db one", "ExecStart=/bin/crm --db two"),
        ("crm.service", "ExecStart=/bin/crm /srv/a", "ExecStart=/bin/crm /srv/b"),
        ("/etc/haproxy/haproxy.cfg", "server pg 10.0.0.1:5432", "server pg 10.0.0.2:5432"),
        ("/etc/nginx/crm", "fastcgi_param DB_NAME a;", "fastcgi_param DB_NAME b;"),
    ],
)
def test_an_edit_that_may_move_the_data_is_undone_only_with_approval(name, saved, current):
    assert DATA_LOCATION in risks(name, saved, current)
    assert DATA_LOCATION in risks(name, current, saved)


@pytest.mark.parametrize(
    ("name", "saved", "current"),
    [
        (".env", "DB_HOST=a\nPER_PAGE=25", "DB_HOST=a\nPER_PAGE=many"),
        (".env", "DB_POOL_SIZE=10", "DB_POOL_SIZE=1"),
        ("my.cnf", "[mysqld]\nmax_connections = 90", "[mysqld]\nmax_connections = 9"),
        (".env", "DB_TIMEOUT_MS=900", "DB_TIMEOUT_MS=9"),
        (".env", "CURRENCY=EUR", "CURRENCY=XXX"),
        (".env", "DB=sqlite:///a.db\nBATCH_SIZE=5", "DB=sqlite:///a.db\nBATCH_SIZE=five"),
        (".env", "LOG_LEVEL=info\nA=x", "A=x\nLOG_LEVEL=trace"),
        ("crm.service", "Restart=always", "Restart=on-failure"),
        ("crm.conf", "workers 4", "workers 4\nwq"),
        (".env", "PORT=8000", "PORT=800"),
        (".env", "TIMEOUT=30s", "TIMEOUT=3O"),
        (".env", "", "NEW_CHECKOUT=true"),
        ("crm.yml", "database:\n  pool: 5", "database:\n  pool: 0"),
        ("crm.service", "ExecStart=/bin/crm --workers 4", "ExecStart=/bin/crm --wrokers 4"),
        ("crm.service", "[Service]\nEnvironment=THEME=a", "[Service]\nEnvironment=THEME=b"),
        ("crm.service", "[Service]", "[Service]\nMemoryMax=20M"),
        ("/etc/nginx/crm", "proxy_pass http://127.0.0.1:81;", "proxy_pass http://127.0.0.1:82;"),
        ("/srv/Caddyfile", "reverse_proxy app:80", "reverse_proxy ap:80"),
    ],
)
def test_an_edit_of_a_quantity_a_switch_or_a_route_has_no_risk(name, saved, current):
    assert risks(name, saved, current) == ()


@pytest.mark.parametrize(
    ("saved", "current"),
    [
        ("User=deploy", "User=crm"),
        ("[Container]", "[Container]\nDropCapability=all"),
        ("[Container]", "[Container]\nKeyOfALaterPodman=1"),
        ("Environment=PGID=0", "Environment=PGID=33"),
        ("AmbientCapabilities=CAP_NET_ADMIN", ""),
        ("ExecStart=podman run crm", "ExecStart=podman run \\\n  --user 1000 crm"),
    ],
)
def test_a_units_user_and_the_options_of_its_container_are_rights(saved, current):
    assert PERMISSIONS in risks("crm.service", f"[Service]\n{saved}", f"[Service]\n{current}")


def container(config=None, host=None, networks=("bridge",), image=None):
    definition = Definition(config or {}, host or {}, {name: {} for name in networks})
    return parts_of("crm", ContainerSpec("sha256:1", "crm", (), definition), image or {})


def risks_between(saved, current):
    return {risk for pair in zip(current, saved, strict=True) for risk in undo_risks(*pair)}


def published(address, port, inner="80/tcp"):
    return {"PortBindings": {inner: [{"HostIp": address, "HostPort": port}]}}


@pytest.mark.parametrize(
    ("saved", "current"),
    [
        (container(), container({"User": "app"})),
        (container(), container(image={"Config": {"User": "app"}})),
        (container(host={"Binds": ["/a:/a:rw"]}), container(host={"Binds": ["/a:/a:ro"]})),
        (container(host=published("", "80")), container()),
        (container(host=published("", "80")), container(host=published("127.0.0.1", "80"))),
        (container(host={"NetworkMode": "host"}), container(host={"NetworkMode": "bridge"})),
        (container(networks=("back", "front")), container(networks=("back",))),
        (container(), container({"Labels": {"traefik.enable": "false"}})),
        (container(host=published("", "80", "22/tcp")), container(host=published("", "80"))),
        (container(host={"Tmpfs": {"/t": "exec"}}), container(host={"Tmpfs": {"/t": "noexec"}})),
        (container({"Cmd": ["web", "--open=true"]}), container({"Cmd": ["web", "--open=false"]})),
        (container(host={"GroupAdd": ["docker"]}), container()),
        (container(host={"SettingOfALaterDocker": True}), container()),
    ],
)
def test_a_containers_setting_is_a_right_unless_it_is_known_to_grant_nothing(saved, current):
    assert PERMISSIONS in risks_between(saved, current)


@pytest.mark.parametrize(
    ("saved", "current"),
    [
        (container({"Cmd": ["serve", "-d", "/www"]}), container({"Cmd": ["srve", "-d", "/www"]})),
        (container(), container(host={"Memory": 6 << 20, "MemorySwap": 12 << 20})),
        (
            container({"Cmd": ["sh", "-c", "mkdir /w; exec web -p 80 -h /w"]}),
            container({"Cmd": ["sh", "-c", "mkdir /w; exec wbe -p 80 -h /w"]}),
        ),
        (container({"Cmd": ["web", "--workers=4"]}), container({"Cmd": ["web", "--workers=0"]})),
        (container(), container({"Healthcheck": {"Test": ["CMD", "curl", "http://a/b"]}})),
        (container(), container({"Labels": {"app.version": "2"}})),
    ],
)
def test_a_containers_command_limits_and_health_check_have_no_risk(saved, current):
    assert risks_between(saved, current) == set()


def pod(spec=None, **fields):
    template = {
        "spec": {"containers": [{"name": "crm", "image": "crm:1", **fields}], **(spec or {})}
    }
    return workload_parts("crm", {"metadata": {}, "spec": {"template": template}})


def with_claim(claim, image="crm:1"):
    volumes = [{"name": "files", "persistentVolumeClaim": {"claimName": claim}}]
    return pod(
        {"volumes": volumes}, image=image, volumeMounts=[{"name": "files", "mountPath": "/f"}]
    )


def test_a_pods_rights_volumes_and_stored_data_are_risks():
    assert PERMISSIONS in risks_between(pod(), pod(securityContext={"runAsUser": 1000}))
    assert PERMISSIONS in risks_between(pod({"hostNetwork": True}), pod())
    assert PERMISSIONS in risks_between(pod(), pod({"automountServiceAccountToken": False}))
    assert PERMISSIONS in risks_between(pod(args=["--anonymous"]), pod())
    assert MOUNTS in risks_between(with_claim("old"), with_claim("new"))
    assert risks_between(with_claim("a"), with_claim("a", "crm:2")) == {POSSIBLE_MIGRATION}
    assert not risks_between(pod(), pod(image="crm:2", resources={"limits": {"memory": "8Mi"}}))


def test_a_service_that_was_taken_off_the_internet_stays_there():
    public, internal = (
        object_part("crm", {"kind": "Service", "metadata": {"name": "crm"}, "spec": {"type": kind}})
        for kind in ("LoadBalancer", "ClusterIP")
    )
    assert PERMISSIONS in undo_risks(internal, public)


@pytest.mark.parametrize(
    ("text", "database"),
    [
        ("DATABASE_URL=sqlite:////srv/crm", NamedDatabase.FILE),
        ("LEADS=/srv/leads.db", NamedDatabase.FILE),
        ("STORE=postgresql+psycopg://db.test/crm", NamedDatabase.SERVER),
        ("WORDPRESS_DB_HOST=db", NamedDatabase.SERVER),
        ("DB_CONNECTION=sqlite", NamedDatabase.FILE),
        ("DATABASE_DIR=/srv/leads", NamedDatabase.FILE),
        ("MAIN=Server=one;Database=crm", NamedDatabase.SERVER),
        ("adapter: trilogy", NamedDatabase.SERVER),
        ("MAIN=jdbc:h2:tcp://one/crm", NamedDatabase.SERVER),
        ("MAIN=cockroachdb://one/crm", NamedDatabase.SERVER),
        ("CLICKHOUSE_URL=http://one", NamedDatabase.SERVER),
        ("# DB_HOST=db\nREDIS_URL=redis://cache:6379\nREDIS_DB=1\nID=7db3", NamedDatabase.NONE),
    ],
)
def test_the_settings_show_whether_a_release_has_a_schema_to_migrate(text, database):
    assert named_database([part(".env", text)]) is database


def test_a_release_with_a_new_schema_statement_in_its_code_has_a_migration(tmp_path):
    created = 'run("create table if not exists leads(name)")\n'
    texts = (created, f"{created}print(1)\n", f'{created}run("ALTER TABLE leads ADD phone")\n')
    for number, text in enumerate(texts):
        (tmp_path / str(number)).mkdir()
        (tmp_path / str(number) / "main.py").write_text(text)
    found = [compare_releases(f"{tmp_path}/0", f"{tmp_path}/{number}")[1] for number in (1, 2)]
    assert found == [False, True]


@pytest.mark.parametrize("path", ["prisma/schema.prisma", "db/schema.rb", "db/structure.sql"])
def test_a_declared_schema_counts_as_a_migration(path):
    assert is_migration(path)


def test_the_user_that_an_image_takes_from_a_variable_is_a_right():
    assert PERMISSIONS in risks(".env", "PUID=0", "PUID=911")


@pytest.mark.parametrize(
    ("name", "before", "after", "asks"),
    [
        ("RETENTION_DAYS", "7", "365", True),
        ("MESSAGE_TTL", "60", "86400", True),
        ("MAX_BACKUPS", "3", "30", True),
        ("PURGE_ON_START", "true", "false", True),
        ("CACHE_TTL", "60", "0", False),
        ("KEEP_ALIVE", "5", "0", False),
        ("PAGE_SIZE", "40", "0", False),
    ],
)
def test_an_undo_that_may_make_a_service_delete_data_asks(name, before, after, asks):
    saved, current = (
        Part(
            service="a",
            kind=ChangeKind.ENVIRONMENT,
            name="env",
            content=f"{name}={value}".encode(),
            format=ContentFormat.VARIABLES,
        )
        for value in (before, after)
    )
    assert may_move_data(current, saved) is asks
