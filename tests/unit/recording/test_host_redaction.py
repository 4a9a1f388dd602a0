"""A recording of a machine has no recognised secret, and its files still parse."""

import gzip
import json
import re

import pytest

from engine.agents.recording.host_redaction import HostRedactor
from engine.observe.checks.traffic.routes import segments_of
from engine.observe.host.readings import Instant
from engine.observe.host.recording import HostRecording, StoredAnswer
from engine.observe.host.values import from_json, to_json

SECRET = "Tr0ub4dor-and-3"


def redacted(*values, path="/srv/file", conclusions=()):
    answers = [StoredAnswer("", "file.bytes", [path], 0, to_json(it)) for it in values]
    found = HostRedactor(conclusions).recording(HostRecording(Instant(0, 0), answers)).answers
    return [from_json(it.value, {}) for it in found]


@pytest.mark.parametrize(
    "template",
    [
        "HOST=db\0DB_PASSWORD={}\0PORT=5432\0",
        "app\0--password\0{}\0--debug\0",
        "app\0--token={}\0--debug\0",
        "DATABASE_URL=postgres://{}@db:5432/\n",
        "define( 'DB_PASSWORD', '{}' );\ndefine( 'DB_HOST', 'db' );\n",
        "DATABASES = {{'default': {{\n    'PASSWORD': '{}',\n    'HOST': 'db',\n}}}}\n",
        "mysqldump\0-p{}\0shop\0",
        "redis-cli\0-a\0{}\0-p\0" + "6379\0",
        "app\0-password\0{}\0",
        '{{"Cmd": ["redis-server", "--requirepass", "{}"], "Id": "a"}}',
        '{{"db": {{"pass": "{}", "key": "id"}}}}',
        '{{"headers": {{"X-Api-Key": ["{}"]}}}}',
        '{{"passwords": {{"shop": "{}"}}}}',
        "requirepass {}\nport 6379\n",
        "# old: password = {}\n",
        "Environment=PORT=8000 API_TOKEN={} HOST=db\n",
        '{{"Config": {{"Env": ["MYSQL_PASSWORD={}", "HOST=db"]}}}}',
        '{{"MESSAGE": "cannot connect to mysql://shop:{}@db/shop"}}\n{{"MESSAGE": "up"}}\n',
        "db:\n  password: {}\n  host: db\n",
        "location / {{ fastcgi_param DB_PASSWORD {0}; fastcgi_param API_TOKEN {0}; root /a; }}\n",
        'if ($http_x_deploy_token = "{}") {{\n',
        'secure_link_md5 "{}";\n',
        "beam.smp\0-setcookie\0{}\0-noshell\0",
        '{{"env": [{{"name": "DB_PASSWORD", "value": "{}"}}, {{"name": "HOST", "value": "db"}}]}}',
        "2027-01-01 10:00:00 INFO connecting with password={} to db\n",
        "2027-01-01 10:00:00 INFO settings {{'password': '{}', 'host': 'db'}}\n",
    ],
)
@pytest.mark.parametrize("secret", [SECRET, "sunshine"])
def test_only_the_secret_is_replaced(template, secret):
    assert redacted(template.format(secret).encode()) == [template.format("<secret>").encode()]


@pytest.mark.parametrize("template", ["A=b\0API_TOKEN={}\0C=d\0", '{{"Env": ["API_TOKEN={}"]}}'])
def test_each_line_of_a_secret_variable_is_masked(template):
    value = "first\nsecond" if "\0" in template else r"first\nsecond"

    assert redacted(template.format(value)) == [template.format("<secret>")]


def test_a_login_in_a_variable_is_masked():
    assert redacted("ADMIN_LOGIN=admin:sunshine\0HOST=db:5432\0") == [
        "ADMIN_LOGIN=<secret>\0HOST=db:5432\0"
    ]


def test_a_secret_that_a_setting_names_is_replaced_in_a_log_too():
    line = "2027/01/01 10:00:00 [error] login with {} refused"

    assert redacted(line.format(SECRET), f"PASSWORD={SECRET}")[0] == line.format("<secret>")


def test_a_password_that_is_also_a_services_name_leaves_that_name():
    assert redacted("POSTGRES_PASSWORD=postgres", "postgres") == [
        "POSTGRES_PASSWORD=<secret>",
        "postgres",
    ]


def test_the_values_of_variables_and_headers_are_masked_by_their_names():
    values = {"SMTP_PASS": "sunshine", "HOME": "/root"}, (("set-cookie", "id=1"), ("age", "1"))

    assert redacted(*values) == [
        {"SMTP_PASS": "<secret>", "HOME": "/root"},
        (("set-cookie", "<secret>"), ("age", "1")),
    ]


def test_a_private_key_and_a_file_of_secrets_lose_their_content():
    key = "-----BEGIN {0}-----\nabcd\nefgh\n-----END {0}-----\n".format("PRIVATE KEY")

    assert b"abcd" not in redacted(key.encode())[0]
    assert redacted(b"sunshine\n", path="/run/secrets/db_password") == [b"# <secret>\n"]


@pytest.mark.parametrize(
    "text",
    [
        "server {\n  ssl_certificate_key /etc/ssl/private/shop.key;\n  proxy_pass http://app;\n}\n",
        '2027-01-01 10:00:00 UTC FATAL:  password authentication failed for user "shop"\n',
        '{"MESSAGE": "FATAL: password authentication failed for user shop"}\n',
        "PWD=/srv/shop\0Before=ask-password.service shop.service\0",
        'error: password authentication failed for user "shop"\n    at parse (/srv/a.js:1:2) {\n',
        "2027-01-01 10:00:00 DB Error: no connection (GET /), then 'GET /status'.\n",
        "mailbox_transport = lmtp:unix:private/dovecot-lmtp\n",
        "Id=getty@tty1.service\nPrivateTmp=yes\nAfter=postgresql@15-main.service\n",
        f"-----BEGIN CERTIFICATE-----\n{'MIIBx9Qz7Kp2' * 5}\n-----END CERTIFICATE-----\n",
        "\udcff\udcfe binary",
    ],
)
def test_the_evidence_stays(text):
    assert redacted(text) == [text]


def test_the_kernels_tables_stay_but_not_a_file_below_the_root_of_a_process():
    assert redacted(b"SigQ:\t0/9", path="/proc/1/status") == [b"SigQ:\t0/9"]
    for path in ("/proc/1/environ", "/proc/1/root/etc/app.conf"):
        assert redacted(b"PASSWORD=sunshine", path=path) == [b"PASSWORD=<secret>"]


def test_visitors_stay_distinct_but_lose_their_addresses():
    line = '{} - - [01/Jan/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 5\n'
    log = "".join(map(line.format, ("8.8.8.8", "9.9.9.9", "8.8.8.8", "10.0.0.7", "1.1.1.1")))

    found, _ = redacted(log, "proxy_pass http://1.1.1.1;", path="/etc/site.conf")

    clients = [it.split()[0] for it in found.splitlines()]
    assert clients == ["11.0.0.1", "11.0.0.2", "11.0.0.1", "10.251.0.3", "1.1.1.1"]


def test_mail_addresses_and_the_values_in_statements_are_masked():
    found = redacted("SELECT id FROM people WHERE name = 'Example'", "to=<a.b@example.org>")

    assert json.dumps(found).count("Example") == 0
    assert found[1] == "to=<user@example.org>"


def test_the_password_of_a_plugin_is_masked_in_the_settings():
    settings = {"command": [{"run": ["check_mysql", "-H", "db", "-p", "sunshine"]}]}

    assert HostRedactor().value(settings)["command"][0]["run"][-2:] == ["-p", "<secret>"]


@pytest.mark.parametrize(
    ("text", "private"),
    [
        ('{"ClientHost":"9.9.9.9","DownstreamContentSize":5}\n' * 2, "9.9.9.9"),
        ('INFO: 9.9.9.9:4711 - "GET / HTTP/1.1" 200\n', "9.9.9.9"),
        ("Connection from 9.9.9.9.", "9.9.9.9"),
        ("GET /join?email=reader%40example.org mailto:reader@example.org", "reader"),
        ("2027-01-01 STATEMENT:  UPDATE people\n\tSET name = 'Example'\n", "Example"),
        ("2027-01-01 DETAIL:  Key (name)=(Example) already exists.\n", "Example"),
    ],
)
def test_peoples_data_is_masked_in_the_usual_forms_of_logs(text, private):
    assert private not in redacted(text, path="/var/log/app/output")[0]


def test_a_visitor_has_the_same_stand_in_in_a_log_and_in_the_socket_tables():
    row = bytes((2, 1)).ljust(24, b"\0") + bytes((9, 8, 7, 6)).ljust(48, b"\0")
    answers = [
        StoredAnswer("", "log.part", [], 0, "from 9.8.7.6"),
        StoredAnswer("", "socket.tcp_table", [], 0, ["  1: 0100007F:0050 06070809:A001 01"]),
        StoredAnswer("", "socket.diagnostics", [], 0, to_json([row])),
    ]

    found = HostRedactor().recording(HostRecording(Instant(0, 0), answers)).answers

    log, (line,), (binary,) = (from_json(it.value, {}) for it in found)
    assert (log, line.split()[2], tuple(binary[24:28])) == (
        "from 11.0.0.1",
        "0100000B:A001",
        (11, 0, 0, 1),
    )


def test_a_compressed_page_is_masked_and_stays_valid():
    (page,) = redacted(gzip.compress(b"<p>Write to reader@example.org</p>"))

    assert gzip.decompress(page) == b"<p>Write to user@example.org</p>"
    assert b"Write to" in page


@pytest.mark.parametrize(
    "template",
    [
        "SENDER={}\0PORT=8000\0",
        "BILLING=shop:{}\0",
        "PING_URL=https://status.example.test/ping/{}\0",
        "NOTIFY=tgram://{}/4711\0",
        "NOTIFY=gotify://user@{}\0",
        '{{"Config": {{"Env": ["SENDER={0}"], "Labels": {{"deploy.hook": "{0}"}}}}}}',
        '{{"Config": {{"Cmd": ["agent", "--join", "{}"]}}}}',
        "Environment=SENDER={} PORT=8000\n",
        "proxy_set_header X-Edge {};\n",
        "SetEnv SENDER {}\n",
        "if ($arg_preview != {}) {{ return 403; }}\n",
        "*/5 * * * * root curl -fsS https://status.example.test/{}\n",
        "*/5 * * * * root curl -fsS status.example.test/{}\n",
        "DONE_PATH=/in/{}\0",
        "hooks:\n  done: https://chat.example.test/in/{}\n",
    ],
)
@pytest.mark.parametrize("key", ["w7qe2zk9", "0c1f5e7a9b3d4f6081a2c3e4d5b6a798", "Autumn2031x"])
@pytest.mark.parametrize("reading", ["file.bytes", "docker.get"])
def test_a_value_that_is_not_known_to_be_harmless_is_masked(template, key, reading):
    text = template.format(key)
    value = text if reading == "file.bytes" or text[0] == "{" else {"output": text}
    answers = [StoredAnswer("", reading, ["/srv/file"], 0, to_json(value))]

    assert key not in str(HostRedactor().recording(HostRecording(Instant(0, 0), answers)))


def test_a_passphrase_of_plain_words_is_masked_but_not_the_options_of_a_server():
    options = "SERVER_ARGS=--bind 0.0.0.0:8000 --workers 3\0QUEUE=redis://cache:6379/2\0"

    assert redacted(f"VAULT=purple otter\0{options}") == [f"VAULT=<secret> <secret>\0{options}"]


@pytest.mark.parametrize(
    ("line", "private"),
    [
        ("ERROR declined 5555555555554444 GB82WEST12345698765432", "5555555555554444"),
        ("ERROR declined 5555555555554444 GB82WEST12345698765432", "GB82WEST"),
        ('{"level": "error", "card": 5555555555554444}', "5555555555554444"),
        ('{"level": "error", "last_name": "Orchid"}', "Orchid"),
        ("ERROR headers Cookie: cart=orchid; theme=dark", "orchid"),
        ('10.0.0.1 - orchid [01/Jan/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 5', "orchid"),
        ('10.0.0.1 - - [01/Jan/2027:10:00:00 +0000] "GET /?q=orchid HTTP/1.1" 200 5', "orchid"),
        (
            '::1 - - [01/Jan/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 5 "http://a/?orchid"',
            "orchid",
        ),
    ],
)
@pytest.mark.parametrize("reading", ["log.part", "test.plugin", "test.program"])
def test_a_log_is_masked_as_on_the_screen(line, private, reading):
    stored = json.dumps({"MESSAGE": line}) if reading == "test.program" else line
    answers = [StoredAnswer("", reading, [["/bin/program"]], 0, stored)]

    assert private not in str(HostRedactor().recording(HostRecording(Instant(0, 0), answers)))


def test_people_in_routes_get_stand_ins_that_stay_distinct_routes():
    line = '::1 - - [01/Jan/2027:10:00:00 +0000] "GET /users/{} HTTP/1.1" 200 5 "-" "curl"\n'
    names = ("anna-lindqvist", "erika", "erika")

    found = redacted(*map(line.format, names), path="/var/log/a.log")

    assert not any(name in it for name in names for it in found)
    first, second, third = (segments_of(it.split()[6]) for it in found)
    assert first != second == third


def test_a_masked_request_keeps_its_other_fields():
    line = '::1 - - [01/Jan/2027:10:00:00 +0000] "GET /a?body={} HTTP/1.1" 502 5 "-" "curl" 0.2\n'

    assert redacted(line.format("x"), path="/var/log/a.log") == [line.format("<value>")]


@pytest.mark.parametrize("name", ["auth", "token", "keys", "license"])
@pytest.mark.parametrize(
    "template",
    [
        '{{"Labels": {{"proxy.http.routers.{0}.rule": "Host(`{0}.example.test`)"}}}}',
        "server_name {0}.example.test www.example.test;\n",
        "{0}.example.test {{\n  reverse_proxy {0}:9000\n}}\n",
        "services:\n  {0}:\n    image: shop:1\n",
        "location /{0} {{\n  auth_request /{0};\n}}\n",
        "AUTH_URL=http://{0}:9000\0",
    ],
)
def test_a_site_whose_name_suggests_a_secret_stays(template, name):
    text, secret = template.format(name), f"{name} = sunshine"

    found = redacted(text, secret, conclusions=[f"site {name}.example.test: up"])

    assert found == [text, f"{name} = <secret>"]


def test_the_variables_of_a_task_and_of_a_function_are_masked():
    variables = [{"name": "SENDER", "value": "w7qe2zk9"}, {"name": "HOST", "value": "db"}]
    reply = {"environment": variables, "Variables": {"SENDER": "p3xv8mn1", "PORT": "80"}}
    answers = [StoredAnswer("", "aws.call", "ecs:Describe", 0, to_json(reply))]

    (found,) = HostRedactor().recording(HostRecording(Instant(0, 0), answers)).answers

    assert str(from_json(found.value, {})) == re.sub("w7qe2zk9|p3xv8mn1", "<secret>", str(reply))


def test_a_key_with_a_slash_is_no_relative_path():
    assert redacted("SMS=wqzt/pa4e+7m\0") == ["SMS=<secret>\0"]


@pytest.mark.parametrize(
    "template",
    [
        '::1 - - [01/Jan/2027:10:00:00 +0000] "GET {} HTTP/1.1" 200 5',
        '::1 - - [01/Jan/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 5 "https://shop.test{}" "curl"',
        '{{"request": {{"method": "GET", "uri": "{}"}}, "status": 200}}',
        '{{"RequestPath": "{}", "DownstreamStatus": 200}}',
        'Started POST "{}" for ::1',
        "at=info method=GET path={} status=200",
        '[error] open() "/srv/shop{0}" failed, request: "GET {0} HTTP/1.1"',
    ],
)
@pytest.mark.parametrize(
    ("path", "private"),
    [
        ("/confirm/w7qe2zk9", "w7qe2zk9"),
        ("/join/Qm47Tb/accept", "Qm47Tb"),
        ("/people/erika-muster-1964.pdf", "erika"),
        ("/orders/73951", "73951"),
        ("/media/erika/muster.jpg", "erika"),
        ("/media/muster.jpg", "muster"),
        ("/api/v1/teams/members/erika", "erika"),
    ],
)
def test_a_request_loses_what_its_route_hides(template, path, private):
    (found,) = redacted(template.format(path), path="/var/log/access.log")

    assert private not in found


def test_requests_keep_their_routes_and_stay_distinct():
    paths = ["/a/w7qe2zk9", "/a/7", "/a/73951", "/a/one-two-3.pdf", "/s/b.css", "/", "/a/7"]
    log = "".join(f'"GET {it} HTTP/1.1" 200 5\n' for it in paths)

    found = re.findall(r"GET (\S+)", redacted(log, path="/var/log/access.log")[0])

    assert list(map(segments_of, found)) == list(map(segments_of, paths))
    assert list(map(found.index, found)) == list(map(paths.index, paths))


def test_an_id_that_equals_the_year_leaves_the_time_of_its_request():
    line = '::1 - - [01/Jan/2027:10:00:00 +0000] "GET /{} HTTP/1.1" 200 5'

    assert redacted(line.format(2027), path="/var/log/a.log") == [line.format(9000001)]


def test_a_plain_word_or_number_in_a_variable_is_masked_as_in_a_diff():
    template = "WLAN={}\0DOOR={}\0TARGET=staging\0BATCH=250000\0"

    assert redacted(template.format("marigold", 739514)) == [template.format(*["<secret>"] * 2)]
