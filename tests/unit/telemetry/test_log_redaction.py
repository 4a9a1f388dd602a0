"""Log text for people loses secrets and personal data, and keeps what a responder needs."""

import random
import string

import pytest

from engine.telemetry.log_redaction import redact_example

# Each line with the part that must disappear between « and ».
PRIVATE = r"""
could not connect to postgres://app:«s3/cr:et@x»@db:5432/shop
Error connecting to redis://:«hunter2»@cache:6379/0
fatal: unable to access 'https://«deploytok»@git.example.com/a.git'
dial failed for app:«hunter2»@tcp(db:3306)/shop
cannot open jdbc:oracle:thin:scott/«tiger»@db:1521/xe
POST https://hooks.slack.com/services/«T0/B0/abcd» failed
GET /reset?t=«abcdef»&q=«jane+doe» failed
connection failed: host=db user=app password=«abc» dbname=shop
Server=db;Uid=app;Pwd=«a,b)c»;Database=shop
env PGPASSWORD=«123» DB_PASS=«tiger» SECRET_KEY_BASE=«abcdef» stripeApiKey=«zzz»
bad config {"clientSecret": "«two words»", "db_password":"«a\"b»"}
request {\"password\":\"«two words»\"}
failed with {"user"=>{"password"=>"«tiger»"}} and :token => '«lion»'
failed with [('password', '«tiger»')]
cut off: password="«two wor»
password=«!@#$%^&*»
<password>«tiger»</password>
Command 'pg_dump --password «tiger» shop' failed
Command 'mysqldump -u app -p«tiger» shop' failed
curl -u app:«tiger» failed
login with password '«tiger»' failed
the password is «hunter2»
logged in with pw «hunter2»
DATABASE_PASSWORD_PROD=«tiger» api_key_live: «lion»
Cookie: theme=«dark»; _shop=«abcdef»
{'Set-Cookie': '«a=bcd; e=fgh»'}
Authorization: «Token abcdef»
X-Auth-Token: «abcdef»
rejected Bearer «abcdefgh12»
bad key «wJalrXUtnFEMI/K7MDENG/bPxRfiCYzEXAMPLEKY»
rejected «0123456789abcdef0123456789abcdef»
GET /reset/«Zk3xQ9vB2mLp7RtY4wNc8HsD»/edit failed
hash «$2b$12$abcdefghijklmnopqrstuv» is wrong
no account for «jane.doe@example.com» or «jane%40example.com»
invalid signup first_name="«Jane»" phone=«5551234»
card «4111 1111 1111 1111» was declined
upstream timed out, client: «203.0.113.9», server: shop
upstream timed out, client: «10.1.2.3», server: shop
[client «192.168.1.7»:5123] denied
«198.51.100.4» - - "GET / HTTP/1.1" 500
rejected «2001:db8::7» and [«2001:db8:1::8»]:51234 and ::ffff:«203.0.113.9»
ip:«2001:db8::9» rejected
read tcp 10.0.0.2:5432->«10.0.0.77»:51234: reset
STATEMENT: SELECT * FROM users WHERE name = '«O''Brien»' AND born = «19700101»
failed: insert into users (a, b) values («Jane», «42»))
(SQL: update users set name = «Jane Doe» where id = «4711»)
SELECT 1 FROM t WHERE a = "«Jane»" OR b IN («17», «18») OR c = $$«Doe»$$
ALTER USER app WITH PASSWORD '«tiger»'
DETAIL: Key (name)=(«Jane (J) Doe») already exists.
DETAIL: Failing row contains (1, «Jane», null).
Duplicate entry '«O'Brien»' for key 'users.name'
invalid input syntax for type integer: "«Jane»"
[parameters: ('«Jane»', 3)]
undefined method `x' for #<User id: 1, name: "«Jane»">
""".strip().splitlines()

NEEDED = r"""
no "ssl_certificate" is defined for the "listen ... ssl" directive in /etc/nginx/sites-enabled/website:12
unknown directive "proxy_pas" in /etc/nginx/conf.d/shop.conf:7
FATAL: password authentication failed for user "website"
fe_sendauth: no password supplied
Access denied for user 'app'@'localhost' (using password: YES)
could not extend file "base/16384/2619_fsm": No space left on device
could not open output file "/var/backups/website-2026-12-26-0900.dump"
django.template.exceptions.TemplateSyntaxError: Invalid filter: 'money'
KeyError: 'customer_id'
SyntaxError: Unexpected token '<' in JSON at position 0
cannot load certificate key "/etc/ssl/website/server.key": BIO_new_file() failed
cannot load key: /etc/ssl/website/server.key
duplicate key value violates unique constraint "index_users_on_email"
PG::ReadOnlySqlTransaction: ERROR: cannot execute UPDATE in a read-only transaction
connect() failed (111: Connection refused), upstream: "http://172.18.0.4:3000/issues"
connection to server at "10.0.0.5", port 5432 failed
dial tcp 203.0.113.20:443: i/o timeout
bind() to 0.0.0.0:80 failed (98: Address already in use)
Error connecting to Redis on redis:6379 at 09:30:19
app/models/token.rb:12:in `create'
actionpack (6.1.7.3) lib/action_controller/metal.rb:190:in `dispatch'
/gems/rack-2.2.6.4/lib/rack/auth.rb:38:in `call'
File "/srv/website/releases/20261226093000/venv/lib/python3.11/site-packages/django/core/handlers/base.py", line 197, in _get_response
at org.apache.coyote.http11.Http11InputBuffer.parseRequestLine(Http11InputBuffer.java:418)
at o.s.w.AbstractAnnotationConfigDispatcherServletInitializer.getOAuth2AccessTokenById(A.java:1)
migration 0002_auto_20260101_1234_add_index failed in request 123e4567-e89b-12d3-a456-426614174000
""".strip().splitlines()


@pytest.mark.parametrize("marked", PRIVATE)
def test_a_secret_or_personal_value_is_removed(marked: str) -> None:
    hidden = [part.partition("»")[0] for part in marked.split("«")[1:]]
    found = redact_example(marked.replace("«", "").replace("»", ""))

    assert [it for it in hidden if it in found or it[-4:] in found] == []


@pytest.mark.parametrize("line", NEEDED)
def test_what_a_responder_needs_stays(line: str) -> None:
    assert redact_example(line) == line


def test_a_statement_keeps_its_shape() -> None:
    found = redact_example("SELECT a FROM t WHERE b = 'x' AND c > 17 LIMIT $1")

    assert found == "SELECT a FROM t WHERE b = <value> AND c > <value> LIMIT $1"


def test_a_private_key_over_several_lines_is_removed() -> None:
    kind = "RSA PRIVATE KEY"
    text = f"bad key -----BEGIN {kind}-----\nabcdef\nghijkl\n-----END {kind}-----"

    assert redact_example(text) == "bad key <secret>"


def test_escapes_are_removed_and_hide_no_secret() -> None:
    text = "\x1b]0;title\x07\x1b[31mpass\u200bword\x1b[0m=tiger\u202e\rdone\x07"

    assert redact_example(text) == "password=<secret> done "


def test_nearly_all_random_tokens_without_a_name_are_removed() -> None:
    rng, letters = random.Random(1), string.ascii_letters + string.digits
    tokens = ["".join(rng.choices(letters, k=32)) for _ in range(1_000)]

    assert sum(it in redact_example(f"rejected {it}") for it in tokens) <= 10
