"""A diff shows what changed and that a secret changed, but never a secret's value."""

import random
import string
import time
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from engine.core.redaction import redact_configuration
from engine.core.types import ChangeKind
from engine.observe.changes.diffs import MAX_DIFF_LINES, NOT_SHOWN, masked_diff, showable_lines
from engine.observe.changes.masking import mask_prose
from engine.observe.changes.observer import ContentFormat, Part, PartsReading
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.change_log import ChangeLog, read_changes
from engine.observe.changes.store.stored_tracker import StoredTracker

TEXT, VARIABLES = ContentFormat.TEXT, ContentFormat.VARIABLES
NAMED = (
    "password = §",
    "  db_password: §",
    "  smtpPass: '§'",
    "define('DB_PASSWORD', '§');",
    "define( 'NONCE_SALT',\n    '§' );",
    "$config['db']['pass'] = \"§\";",
    "requirepass §",
    "masterauth §",
    "user app on >§ ~* +@all",
    "    stats auth admin:§",
    "Environment=WORKERS=2 API_KEY=§",
    'Environment="SECRET_KEY=two words §" "PORT=80"',
    'environment=PORT="80",TOKEN="§"',
    "ExecStart=/usr/bin/app --db-password § --port 80",
    "ExecStart=/usr/bin/mysql -uroot -p§",
    'proxy_set_header Authorization "Basic §";',
    "proxy_set_header X-Api-Key §;",
    "url = postgres://app:§@db:5432/shop",
    "broker: redis://:§@cache/0",
    "hook = https://example.com/notify?t=§",
    "-----BEGIN " + "RSA PRIVATE KEY-----\n§\n§\n-----END RSA PRIVATE KEY-----",
    "private_key: |\n  first\n\n  second\n  third\n  §\n  §",
    "password: >-\n  §",
    "api_keys:\n- §\n- §",
    "- name: DB_PASSWORD\n  value: §",
    '"password":\n"§",',
    '"tokens": [\n"§",\n"§"\n],',
    '{"user": "app", "secret": "§"}',
    'secret = """\n§\n"""',
    'password = "one\n§"',
    "password = one \\\n§",
    "token = <<EOF\n§\nEOF",
    "<password>§</password>",
    "<password>\n§\n</password>",
    '<property name="password" value="§"/>',
    "$db = new PDO('mysql:host=db', 'app', '§');",
    "db:5432:shop:app:§",
    "# old password: §",
    "//registry.example.com/:_authToken=§",
    "user default on <§ ~*",
    "rename-command CONFIG §",
    'secure_link_md5 "$secure_link_expires$uri §";',
    "ADMIN = ('admin', '§')  # password",
    "passwords: # production\n- §",
    '[auth.tokens]\nci = "§"\n[other]',
    'keys = [ # rotated\n"§"\n]',
    '{"name": "password",\n"type": "text",\n"value": "§"}',
    '<Resource name="jdbc/shop"\n password=\n"§"/>',
    '<add value="§" key="ApiKey"/>',
    '<entry key="mail.password">\n§\n</entry>',
    "admin:$apr1$abcd$§",
    "admin:{PLAIN}§",
    "ExecStart=/usr/bin/mongodump -u app -p §",
    "ExecStartPre=/bin/sh -c 'echo § | docker login --password-stdin'",
    "basicauth {\n bob §\n}",
    "'password' =>\n'§',",
    "define('AUTH_KEY', 'one' .\n'§');",
    "$db = new mysqli(\n'db',\n'app',\n'§');",
    "allow admin:§",
)
NAMED_VARIABLES = (
    "DB_PASSWORD=§",
    "export SECRET_KEY_BASE='§'",
    "DATABASE_URL=mysql://app:§@db/shop",
    "MYSQL_PWD=§",
    "ACME=§",
    'TLS_KEY="one\nDB_HOST=§\n§"',
    "JAVA_OPTS=-Xmx1g -Ddb.password=§",
    "# DB_PASSWORD=§",
    "DB_URL=app/§@db",
    "ADMIN_USER=admin:§",
    "REDIS_OPTS=-a §",
    "DB_PHRASE=§",
)


def part(text: str, form: ContentFormat = TEXT, name: str = "/etc/shop/app.conf") -> Part:
    return Part(
        service="shop",
        kind=ChangeKind.CONFIG,
        name=name,
        content=text.encode(),
        format=form,
        restore={"file": name},
    )


def diff(old: str, new: str, form: ContentFormat = TEXT) -> str:
    return masked_diff(part(old, form), part(new, form), redact_configuration)


def secret(rng: random.Random) -> str:
    """Return a secret that often does not look random, so that only its place gives it away."""
    alphabet = rng.choice([string.ascii_lowercase, string.ascii_letters + string.digits + "!%*_-"])
    return "z" + "".join(rng.choices(alphabet, k=rng.randint(9, 24))) + "q"


@pytest.mark.parametrize("template", [*NAMED, *NAMED_VARIABLES])
def test_a_password_that_does_not_look_random_is_masked_by_its_position(template: str) -> None:
    form = TEXT if template in NAMED else VARIABLES
    assert "correcthorse" not in diff("", template.replace("§", "correcthorse"), form)


@pytest.mark.parametrize(
    "piece", ["'", "-u a ", "echo ", "login(", "<a pass==", "a:", "a.", "$a", "1.", "mysql "]
)
def test_masking_takes_little_time_for_repetitive_lines(piece: str) -> None:
    started_s = time.process_time()
    diff("", f"{piece * (1_900 // len(piece))} password=x\n" * 16)
    assert time.process_time() - started_s < 5


def test_a_password_in_a_commit_message_is_masked() -> None:
    masked = mask_prose(
        "new commit abc1234 Al: Set the password to Summer2024!", redact_configuration
    )
    assert masked == "new commit abc1234 Al: Set the password to <secret>"


@pytest.mark.parametrize("seed", range(16))
def test_no_planted_secret_appears_in_any_output(seed: int, tmp_path: Path) -> None:
    rng, planted = random.Random(seed), list[str]()

    def filled(template: str) -> str:
        while "§" in template:
            planted.append(secret(rng))
            template = template.replace("§", planted[-1], 1)
        return template

    stored = StoredTracker(tmp_path / "private", ChangesConfig(), redact_configuration)
    files = {TEXT: rng.sample(NAMED, 14), VARIABLES: rng.sample(NAMED_VARIABLES, 6)}
    blocks = {form: [filled(it) for it in templates] for form, templates in files.items()}
    for step in range(6):
        parts = []
        for form, templates in files.items():
            for index in rng.sample(range(len(templates)), 3):
                blocks[form][index] = filled(templates[index]) if rng.random() < 0.8 else ""
            lines = (f"{it}\nWORKERS={rng.randint(2, 3)}\n" for it in blocks[form])
            parts.append(part("".join(lines), form, f"/etc/shop/{form}"))
        stored.tracker.update({"files": PartsReading(parts=tuple(parts))}, 1_000 + step)
        stored.save()
    _, changes = stored.undelivered(1 << 20)
    for change in changes:
        with closing(ChangeLog(tmp_path / "changes.sqlite")) as change_log:
            change_log.add(change)
    state = stored.tracker.state_of("shop", ())
    public = msgspec.json.encode((changes, state, stored.gaps()))
    public += (tmp_path / "changes.sqlite").read_bytes()
    stored.close()

    assert len(changes) == 10
    assert b"WORKERS=3" in public
    leaked = [it for it in planted if it[:7].encode() in public or it[-7:].encode() in public]
    assert not [
        line
        for it in changes
        for line in it.diff.split("\n")
        for s in leaked
        if s[:7] in line or s[-7:] in line
    ]
    assert not leaked


@pytest.mark.parametrize(
    "line",
    [
        "proxy_pass http://10.0.0.5:8000;",
        "fastcgi_pass unix:/run/php/php8.2-fpm.sock;",
        "ssl_certificate_key /etc/ssl/private/shop.key;",
        "server_tokens off;",
        "upstream auth {",
        "server auth1 auth:8080 check",
        "image: shop@sha256:0a1b2c3d4e5f",
        "location /auth/login {",
        "server app1 203.0.113.7:8080 check maxconn 20",
        "key_buffer_size = 16M",
        "define( 'DB_HOST', 'db2.internal:3307' );",
        "Environment=WORKERS=8 DB_HOST=db2",
        "ExecStart=/srv/shop/venv/bin/gunicorn --workers 4 --bind 127.0.0.1:8000 shop.wsgi:application",
        "MaxRequestWorkers 150",
        "ssl_ciphers ECDHE-RSA-AES128-GCM-SHA256;",
        "maxmemory-policy allkeys-lru",
        "option httpchk GET /health",
    ],
)
def test_a_harmless_line_stays_visible(line: str) -> None:
    assert f"+{line}" in diff("a\n", f"a\n{line}\n").split("\n")


@pytest.mark.parametrize(
    "line",
    [
        "DB_HOST=10.0.0.7",
        "WORKERS=16",
        "REDIS_URL=redis://cache:6380/0",
        "TOKEN_TTL=300",
        "DJANGO_SETTINGS_MODULE=shop.settings.production",
        "CHECKOUT=beta",
        "DB_PASSWORD_FILE=/run/secrets/db",
    ],
)
def test_a_harmless_variable_stays_visible(line: str) -> None:
    assert f"+{line}" in diff("", line, VARIABLES).split("\n")


def test_a_changed_secret_and_the_host_beside_it_are_shown() -> None:
    url = "DATABASE_URL=postgres://app:{}@{}/shop\n"
    shown = diff(url.format("one", "db1"), url.format("two", "db2"), VARIABLES)

    assert shown.split("\n")[2:] == [
        "@@ -1,1 +1,1 @@",
        "-DATABASE_URL=postgres://<secret>@db1/<secret>",
        "+DATABASE_URL=postgres://<secret>@db2/<secret>",
    ]


def test_a_secret_stays_masked_when_its_name_is_deleted() -> None:
    assert "swordfish" not in diff("password: |\n  swordfish\n", "note: |\n  swordfish\n")


def test_all_values_of_a_password_file_are_masked() -> None:
    old, new = (part(f'"app" "{it}"\n', name="/etc/pgbouncer/userlist.txt") for it in ("ab", "cd"))

    assert masked_diff(old, new, redact_configuration).endswith("-<secret>\n+<secret>")


def test_binary_content_and_terminal_escapes_are_not_shown() -> None:
    assert diff("a", "a\0b").endswith(NOT_SHOWN)
    assert "\x1b" not in diff("a", "\x1b[2Jb")


def test_a_diff_of_large_files_is_bounded() -> None:
    old, new = ("".join(f"deny {it}{n};\n" for n in range(20_000)) for it in "ab")
    lines = diff(old, new).split("\n")

    assert len(lines) == MAX_DIFF_LINES + 1
    assert lines[-1].endswith("more lines not shown)")


def test_private_is_shown_only_as_the_keyword_of_a_mode() -> None:
    for line in ("CgroupnsMode: private", "IpcMode: private", '  ipc: "private"'):
        assert f"+{line}" in diff("", line)
    for line in ("password: private", "mode: private123", "mode: private hunter2"):
        assert "<secret>" in diff("", line)


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        ("https://chat.example.test:8443/hooks/orchid", "https://chat.example.test:8443/<secret>"),
        ("https://chat.example.test?room=orchid", "https://chat.example.test?<secret>"),
        (
            "amqp://orchid@mq/orchid,amqp://mq2/orchid",
            "amqp://<secret>@mq/<secret>,amqp://mq2/<secret>",
        ),
        ("jdbc:mysql://db:3306/orchid", "jdbc:mysql://db:3306/<secret>"),
        ("ntfy.example.test/orchid", "ntfy.example.test/<secret>"),
        ("ntfy://orchid", "ntfy://<secret>"),
        ("redis://cache:6379/0", "redis://cache:6379/0"),
        ("sqlite:////srv/shop/shop.db", "sqlite:////srv/shop/shop.db"),
    ],
)
def test_a_url_in_a_variable_shows_only_where_it_leads(value: str, shown: str) -> None:
    assert f"+TARGET_URL={shown}" in diff("", f"TARGET_URL={value}", VARIABLES).split("\n")


@pytest.mark.parametrize(
    "line", ["done: https://a.test/in/{}", "ExecStopPost=curl https://a.test/{}"]
)
def test_a_url_in_a_file_loses_a_path_that_may_be_a_token(line: str) -> None:
    assert "orchid" not in diff("", line.format("orchid"), TEXT)


@pytest.mark.parametrize(
    ("line", "form"),
    [
        ("0 3 * * * root backup && curl -fsS ping.example.test/orchid", TEXT),
        ("done: chat.example.test/in/orchid", TEXT),
        ("push: [status:3001/api/orchid, 10.0.0.5/orchid]", TEXT),
        (r'"done": "https:\/\/chat.example.test\/in\/orchid",', TEXT),
        ("done: /in/w7qe2zk9", TEXT),
        ("PUSH_URL=status:3001/api/orchid", VARIABLES),
        ("PUSH_URL=a.example.test/orchid,b.example.test/orchid", VARIABLES),
        (r"PUSH_URL=https:\/\/chat.example.test\/orchid", VARIABLES),
        ("DONE_PATH=/in/w7qe2zk9", VARIABLES),
    ],
)
def test_a_token_is_masked_in_an_address_without_a_plain_scheme(
    line: str, form: ContentFormat
) -> None:
    shown = diff("", line, form)

    assert "orchid" not in shown
    assert "w7qe2zk9" not in shown


@pytest.mark.parametrize(
    "line",
    [
        "image: ghcr.io/orchid/shop",
        "image: images.example.test/orchid/shop:1.2",
        "app.kubernetes.io/part-of: shop",
        "allow 10.0.0.0/255.255.0.0;",
        "shop.example.test/orchids/* {",
        "ssl_certificate shop.example.test/fullchain.pem;",
        "root /srv/shop/releases/4f3e1d4/public;",
        "device: /dev/nvme0n1p1",
        "logging: conf/log4j2.xml",
    ],
)
def test_what_only_looks_like_an_address_with_a_token_stays(line: str) -> None:
    assert f"+{line}" in diff("", line).split("\n")


@pytest.mark.parametrize("line", ["WLAN=marigold", "GATE=BLUEJAY", "DOOR=739514", "DOOR='7395146'"])
def test_a_plain_word_or_number_is_masked_if_nothing_shows_what_it_is(line: str) -> None:
    assert diff("", line, VARIABLES).endswith("=<secret>")


@pytest.mark.parametrize(
    "line",
    [
        "PAGE_SIZE=ten",
        "PAGE_SIZE=twelve",
        "LOG_LEVEL=debug",
        "DB_NAME=marigold",
        "MAIL_PROVIDER=mailgun",
        "TARGET=staging",
        "SESSIONS=database",
        "BATCH=250000",
        "CHUNK=1048576",
        "RENEW=604800",
        "MAX_ROWS=739514",
        "SMTP=2525",
    ],
)
def test_an_ordinary_edit_of_a_variable_stays_visible(line: str) -> None:
    assert f"+{line}" in diff("", line, VARIABLES).split("\n")


def test_a_token_in_a_diff_that_an_earlier_release_stored_is_masked(tmp_path: Path) -> None:
    stored = StoredTracker(tmp_path / "private", ChangesConfig(), redact_configuration)
    for step in (1, 2):
        reading = PartsReading(parts=(part(f"WORKERS={step}\n"),))
        stored.tracker.update({"files": reading}, 1_000 + step)
        stored.save()
    _, (change,) = stored.undelivered(1 << 20)
    stored.close()
    old_diff = "+PUSH_URL=https://status.example.org/api/push/k3j9xqwe\n WORKERS=2"
    with closing(ChangeLog(tmp_path / "log")) as change_log:
        change_log.add(msgspec.structs.replace(change, diff=old_diff))

    (found,) = read_changes(tmp_path / "log")

    assert found.change.diff == old_diff.replace("api/push/k3j9xqwe", "<secret>")


@pytest.mark.parametrize(("depth", "lines"), [(3, 5), (5_000, 1)])
def test_json_on_one_line_is_indented_only_to_a_limited_depth(depth, lines):
    content = b"[" * depth + b"]" * depth
    part = Part(service="web", kind=ChangeKind.CONFIG, name="/etc/web.json", content=content)

    assert len(showable_lines(part)) == lines


@pytest.mark.parametrize("value", ["sunflower", "Sonnenblüte", "4829175"])
@pytest.mark.parametrize(
    "template",
    [
        "zugang = §",
        "  relay: '§'",
        '"wachtwoord": "§",',
        "$cfg['clave'] = '§'; // prod",
        "'mdp' => '§',",
        "zugang\t=\t§\t# prod",
        "zugang = § ; prod",
        "zugang = § # host = localhost",
        "пароль := §",
        "$cfg->clave = '§';",
        "db: {zugang: §, port: 1}",
    ],
)
def test_a_word_under_an_unknown_setting_is_masked(template, value):
    assert diff("", template.replace("§", value)).endswith(template.replace("§", "<secret>"))


@pytest.mark.parametrize(
    "line",
    ["Restart=always", "User=wagtail", "LimitNOFILE=524288", "pm = dynamic", "log_level: chatty"],
)
def test_a_known_word_or_an_announced_name_is_shown(line):
    assert diff("", line).endswith(line)
