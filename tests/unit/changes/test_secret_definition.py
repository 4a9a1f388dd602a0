"""Diffs, messages and the undo guard agree on what a secret is, and leave ordinary edits alone."""

import asyncio
import re
import sys

import pytest

from engine.core.clock import SystemClock
from engine.core.redaction import MASK, redact, redact_example
from engine.core.redaction.values import mask_unknown
from engine.observe.changes.restored_secrets import removes_credential, restored_secrets
from engine.observe.changes.undo_risks import WEAKER_PROTECTION, undo_risks
from engine.observe.telemetry.log_commands import CommandLog
from tests.unit.changes.test_masked_diffs import NAMED, NAMED_VARIABLES, TEXT, VARIABLES, diff, part

PASSWORDS = (
    "Harbor-lantern27",
    "hunter22",
    "Summer2024!",
    "P@ssw0rd",
    "Walnut-Meadow-8812",
    "tr0ub4dor&3",
    "letmein_2019",
    "Grüße#Köln",
)
IN_MESSAGES = (
    "DATA_SOURCE_NAME=exporter:§@(localhost:3306)/",
    "DATABASE_URL=shop:§@tcp(db:3306)/shop",
    "DATABASE_URL=shop:§@unix(/run/mysqld.sock)/shop",
    "DATABASE_URL=shop:§@/shop",
    "BROKER_URL=shop:§@mq:5672",
    "JDBC_URL=jdbc:oracle:thin:shop/§@db:1521/orcl",
    "MYSQL_OPTS=-ushop -p§",
    "DUMP_OPTS=-u shop -p§ --quick",
    "CURL_OPTS=-u shop:§",
    "PGPASSWORD=§",
    "LDAP_BINDPW=§",
    "worker --db-password § has failed",
    "ExecStart=/usr/bin/redis-server --requirepass §",
    "ExecStop=/usr/bin/valkey-cli -a § shutdown",
    "command=sshpass -p § ssh backup",
    "command=smbclient //nas/share -U shop%§",
)
BY_POSITION = (
    *IN_MESSAGES,
    "<param-name>db.password</param-name>\n<param-value>§</param-value>",
    "<env-entry-name>mailPassword</env-entry-name>\n<env-entry-type>String</env-entry-type>\n<env-entry-value>§</env-entry-value>",
    "<key>Password</key>\n<string>§</string>",
    "[smtp.example.com]:587 shop:§",
    "machine db login shop password §",
    "conn = Server=db;User Id=shop;Pwd=§;",
    "url = jdbc:postgresql://db/shop?user=shop&password=§",
    "rootpw §",
    "requirepass §",
)
UNNAMED = (
    '"shop" "§"',
    "shop * § *",
    "user shop §",
    "contrasena: §",
    "<arg>§</arg>",
    "users = [('shop', '§')]",
    "ExecStart=/usr/bin/sync -x §",
    "ACCOUNTS=shop:§",
    "SYNC_OPTS=--login shop §",
    'set $gate "§";',
    "  - §",
    "shop = §,admin",
)
ORDINARY = r"""
listen [::]:443 ssl http2 ipv6only=on;
server_name shop24.example.com *.example.org;
ssl_protocols TLSv1.2 TLSv1.3;
ssl_ciphers HIGH:!eNULL:!MD5;
ssl_session_cache shared:SSL:10m;
return 301 https://$host$request_uri;
try_files $uri $uri/ /index.php$is_args$args;
rewrite ^/v1/(.*)$ /api2/$1 last;
location ~* \.(woff2|mp4|jpe?g)$ {
limit_req_zone $binary_remote_addr zone=perip:10m rate=100r/s;
proxy_next_upstream error timeout http_502;
proxy_pass http://shopapp2;
proxy_set_header Host $host:$server_port;
fastcgi_param SCRIPT_FILENAME $document_root$fastcgi_script_name;
add_header Cache-Control "private, max-age=31536000";
add_header Access-Control-Allow-Headers "Authorization, Content-Type";
include snippets/php82.conf;
upstream checkout2 {
After=network-online.target postgresql@15-main.service
ExecStart=/usr/bin/java -Xmx2048m -XX:+UseG1GC -jar shop-1.4.2.jar
ExecStart=/usr/bin/docker run -u 1000:1000 -p8080:80 shop:1.4.2-alpine3.19
ExecStart=/usr/bin/celery -A shop worker -n worker1@%h
ExecReload=/bin/kill -s SIGUSR2 $MAINPID
RestrictAddressFamilies=AF_INET AF_INET6
OnCalendar=Mon..Fri *-*-* 02:30:00
TimeoutStopSec=1min30s
MemoryMax=1536M
collation-server = utf8mb4_0900_ai_ci
define('DB_NAME', 'shop2024');
PAYMENT_PROVIDER=braintree
Environment=CACHE_STORE=memcached
PGHOST=db-primary
GOMEMLIMIT=1073741824
LANG=en_US.UTF-8
AWS_REGION=eu-central-1
S3_BUCKET=uploads-2024
DB_HOST=pgmain02
APP_VERSION=2.1.0-rc1
NODE_OPTIONS=--max-old-space-size=4096
""".strip().splitlines()


def form_of(text):
    return VARIABLES if re.match(r"(# |export )?[A-Z\d_]+=", text) else TEXT


def version(template, password=""):
    return part(template.replace("§", password), form_of(template))


@pytest.mark.parametrize(
    "template", dict.fromkeys([*NAMED, *NAMED_VARIABLES, *BY_POSITION, *UNNAMED])
)
def test_a_password_is_masked_and_restoring_it_needs_approval(template):
    for password in (*PASSWORDS, *["swordfish"] * (template in BY_POSITION)):
        shown = diff("", template.replace("§", password), form_of(template))
        assert not [it for it in re.findall(r"[^\W_]{4,}", password) if it in shown]
        if not template.startswith("#"):
            assert restored_secrets(version(template, "Other-77x"), version(template, password)), (
                password
            )


@pytest.mark.parametrize("template", IN_MESSAGES)
def test_a_message_hides_what_a_diff_hides(template):
    for password in (*PASSWORDS, "swordfish"):
        text = template.replace("§", password)
        assert password[-5:] not in redact(text) + redact_example(text)


@pytest.mark.parametrize("template", BY_POSITION)
def test_removing_a_new_password_needs_approval(template):
    added = version(template, "swordfish")
    assert removes_credential(added, part("", form_of(template)))
    assert WEAKER_PROTECTION in undo_risks(added, None)
    assert not removes_credential(added, version(template, "plumtree"))


@pytest.mark.parametrize("line", ORDINARY)
def test_an_ordinary_line_is_shown_and_undone_without_approval(line):
    empty = part("", form_of(line))
    assert diff("", line, form_of(line)).endswith(f"+{line}")
    assert not restored_secrets(empty, version(line))
    assert not removes_credential(version(line), empty)


@pytest.mark.parametrize(
    "line",
    [
        "proxy_set_header Authorization $http_authorization;",
        "proxy_cookie_path / /shop;",
        "JWT_ALGORITHM=HS256",
        "AUTH_URL=https://login.example.com",
        "CACHE_KEY_PREFIX=shop",
        "LoadCredential=db:/etc/shop/db",
        "proxy_hide_header Set-Cookie;",
    ],
)
def test_a_new_setting_about_credentials_is_no_new_password(line):
    assert not removes_credential(version(line), None)


def test_the_host_beside_a_password_changes_without_approval():
    old = "DATABASE_URL=shop:§@tcp(db:3306)/shop"
    assert not restored_secrets(
        *(version(it, "hunter22") for it in (old.replace("db:", "db2:"), old))
    )


@pytest.mark.parametrize("line", ["order of Ana Lima", "\0order of Ana Lima"])
async def test_the_last_line_of_a_log_is_not_the_reason_for_its_end(line):
    log = CommandLog(lambda _: [sys.executable, "-c", f"print({line!r})"], SystemClock())
    running = asyncio.create_task(log.run())
    async with asyncio.timeout(60):
        while not log.problem:  # noqa: ASYNC110 - The log has no event.
            await asyncio.sleep(0.01)
    running.cancel()
    await asyncio.wait([running])
    assert log.problem.endswith("exited: its output has ended")


@pytest.mark.parametrize(
    "template", ["CLAVE=§", 'Environment="GATE=§"', 'environment=GATE="§",PORT="80"', "  GATE: §"]
)
@pytest.mark.parametrize(
    "password", ["swordfishes", "Plumtree", "correct horse", "4815162342", "plum+tree$"]
)
def test_plain_words_that_a_diff_masks_are_restored_only_with_approval(template, password):
    assert password not in diff("", template.replace("§", password), form_of(template))
    saved = version(template, password)
    assert restored_secrets(version(template, "marlinspikes"), saved)
    assert not restored_secrets(version(template.replace("80", "81"), password), saved)


def test_a_redis_url_may_have_a_password_without_a_user():
    url = "REDIS_URL=redis://§@cache:6379"
    assert restored_secrets(version(url, "peartree"), version(url, "plumtree"))


@pytest.mark.parametrize("line", ["login = shop sunflower", "user shop sunflower"])
def test_a_plain_word_after_a_login_name_is_masked(line):
    assert mask_unknown(line) == line.replace("sunflower", MASK)
