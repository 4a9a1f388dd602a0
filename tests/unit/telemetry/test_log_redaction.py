"""Log text shown to users has secrets and personal data removed, but keeps what a responder needs."""

import random
import string
import time

import pytest

from engine.core.redaction import redact_example

# In each line, the part that must be removed is between « and ».
PRIVATE = r"""
could not connect to postgres://app:«s3/cr:et@x»@db:5432/shop
GET http://sessions:8080/reset/token=«abcdef» failed
GET http://token:«1234/abcd»@example/ failed
connecting to session:«123456789» failed
unknown user hash sha256:«0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef»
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
#0 /var/www/db.php(12): PDO->__construct('mysql:host=db;d...', 'root', '«tiger»')
#1 /var/www/wp-includes/user.php(109): wp_authenticate('«alice»', '«it's (mine)»')
PHP message: Stack trace: #0 [internal function]: Db::open('«tiger»') #1 {main}
PHP   2. mysqli_connect($host = 'db', $p = '«tiger»') /var/www/db.php:3
smtp.login("bob", "«tiger»")
requests.get(url, auth=("bob", "«tiger»"))
env DBPASS=«tiger» masterkey=«lion»
Server=db;User Id=sa;Password=«two» «words»;Encrypt=true
>>> 'requirepass "«tiger»"'
masterauth «tiger»
Invalid API Key provided: «hunter2»
cannot reach app:«tiger»@db:5432/shop
cannot reach postgres://app:«12345/tiger»@db:5432/shop
bad session a:1:{s:8:"password";s:5:"«tiger»";}
{"name":"DB_PASSWORD","value":"«tiger»"}
<input name="password" value="«tiger»">
{&quot;password&quot;:&quot;«tiger»&quot;}
{\x22password\x22:\x22«tiger»\x22}
%22password%22%3A%22«tiger»%22
Map(password -> «tiger»)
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
could not refresh token: connection refused
failed to create session: dial tcp 10.0.0.5:5432: connect: connection refused
failed to send mail: dial tcp: lookup smtp: no such host
failed to read body: unexpected EOF
cannot open /etc/passwd: Permission denied
#3 /var/www/index.php(17): require('/var/www/wp-blo...')
#1 /var/www/a.php(2): run()\n#2 /var/www/b.php(3): require('...')\n#3 {main}
#4 /var/www/app.php(9): App->run(Object(Request), Array, 3)
pull failed for shop:1.2@sha256:abc
upstream http://sessions:8080/: 502 Bad Gateway
Get "http://auth:8080/health": EOF
dial tcp token:443: i/o timeout
PROCS CRITICAL: 0 processes with args 'mailer'
#<PG::ConnectionBad: could not translate host name>
""".strip().splitlines()


@pytest.mark.parametrize("marked", PRIVATE)
def test_a_secret_or_personal_value_is_removed(marked: str) -> None:
    hidden = [part.partition("»")[0] for part in marked.split("«")[1:]]
    found = redact_example(marked.replace("«", "").replace("»", ""))

    assert [it for it in hidden if it in found or it[-4:] in found] == []


@pytest.mark.parametrize("line", NEEDED)
def test_what_a_responder_needs_stays(line: str) -> None:
    assert redact_example(line) == line


@pytest.mark.parametrize("start", ["No such image: sha256:", "pull shop@sha256:", "image ID "])
def test_an_image_id_is_shortened_and_not_masked(start: str) -> None:
    assert redact_example(start + "0123456789abcdef" * 4) == f"{start}0123456789ab"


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


@pytest.mark.parametrize("filler", [")", "-", "\\", "\n", "\n "])
def test_a_long_run_of_one_character_costs_about_as_much_as_prose(filler: str) -> None:
    def cpu_s(repeated: str) -> float:
        text = f"password={repeated * 16_000}"[:16_000] + "x"
        began = time.thread_time()
        redact_example(text)
        return time.thread_time() - began

    # A search that restarts at each character takes over 100 times as long.
    assert min(cpu_s(filler) for _ in range(2)) < 25 * cpu_s("some words ")
