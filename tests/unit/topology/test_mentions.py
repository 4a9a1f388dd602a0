"""The forms in which applications name their servers."""

import pytest

from engine.observe.topology.mentions import mentioned_addresses


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("DSN=dbname=a host=db1,db2 port=5433,5434", "db1:5433 db2:5434"),
        ("dsn: host=db dbname=a password='x host=secret'", "db:5432"),
        ("DSN=host=/run/postgresql dbname=a", "unix:/run/postgresql/.s.PGSQL.5432"),
        ('"Main": "Host=db;Port=6432;Username=a;Password=b",', "db:6432"),
        ("Db=Server=tcp:sql.test,1433;Database=a", "sql.test:1433"),
        ("DSN=mysql:host=db;dbname=a", "db:3306"),
        ("URL=postgresql:///a?host=db&port=5433", "db:5433"),
        ("DSN=a:b@tcp(db:3307)/c", "db:3307"),
        ("URL=jdbc:postgresql://a,[::1]:5433/c", "a:5432 [::1]:5433"),
        ("URL=amqp://u:p@a,amqp://u:p@b:1", "a:5672 b:1"),
        ("URL=nats://a,nats://b", "a:4222 b:4222"),
        ("bootstrap.servers=a:9092, b:9093", "a:9092 b:9093"),
        ('hosts: ["a:1", "b:2"]', "a:1 b:2"),
        ("host = [::1]:81", "[::1]:81"),
        ("DB_HOSTS=a,b\nDB_PORT=1\nDB_NODES=3", "a:1 b:1"),
        ("REDIS=a:6379,b:6380,ssl=false", "a:6379 b:6380"),
        ("seeds:\n - a:7000\n - 80:80", "a:7000"),
        ("'host' => 'db',\n'port' => 1,", "db:1"),
        ("Db=Data Source=app.db;Cache=Shared", ""),
        ("PGHOST=db\t# moved in May\nPGPORT=5433 # not the default", "db:5433"),
        ("host = 'db' ; primary\nport = 1", "db:1"),
        ("define('DB_HOST', 'db:3307'); // see http://wiki.test", "db:3307"),
        ("CACHE_URL=redis://a # was redis://b", "a:6379"),
        ("URL=redis://user:x #y@db", ""),
        ("Db=Host=db ; Port=6432", "db:6432"),
        ("ALLOWED_HOSTS=a:1,b:2", ""),
        ("URL=redis://u:1,x:2@db", "db:6379"),
    ],
)
def test_each_server_is_found_and_nothing_else(text, expected):
    assert set(map(str, mentioned_addresses(text.splitlines()))) == set(expected.split())
