"""The Redis collectors against a real server."""

import sys
import threading
import time
from contextlib import ExitStack, closing, suppress

import pytest
import redis as driver

from engine.core.clock import SystemClock
from engine.integrations.redis.read import attribution
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.read import base
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.model import FindingSeverity
from engine.remediation.actions.databases import Databases
from tests.unit.checks.datastores.servers import Monitor, free_port, redis, running, until

pytestmark = pytest.mark.fleet
IDLE = [sys.executable, "-c", "import time; time.sleep(600)"]


@pytest.fixture
def server(tmp_path):
    (tmp_path / "data").mkdir()
    with redis(tmp_path / "data") as started:
        yield started


@pytest.fixture
def client(server):
    with driver.Redis("127.0.0.1", server[1], single_connection_client=True) as client:
        yield client


@pytest.fixture
def monitor(server):
    with closing(Monitor(server[0].pid)) as monitor:
        yield monitor


def test_a_healthy_server_has_no_findings(client, monitor):
    client.set("queues", "not a set")
    assert monitor.alerts(once=True) == []
    assert monitor.unavailable == []


def test_a_restart_of_the_monitor_does_not_make_a_slow_server_normal(server, tmp_path, monkeypatch):
    def findings(elapsed_ms, state_dir):
        monkeypatch.setattr(base, "_ping_ms", lambda _: elapsed_ms)
        with closing(Monitor(server[0].pid, state_dir=state_dir)) as monitor:
            return [monitor.find("datastore.response_time") for _ in range(8)][-1]

    assert findings(1, tmp_path / "state") is None
    assert findings(2_000, tmp_path / "state").severity is FindingSeverity.CRITICAL
    assert findings(2_000, tmp_path / "other") is None


def test_a_full_server_is_critical_until_the_limit_is_raised(client, monitor):
    client.config_set("maxmemory", "100kb")
    (finding,) = monitor.alerts()
    assert (finding.check, finding.severity) == ("redis.memory", FindingSeverity.CRITICAL)
    client.config_set("maxmemory", "0")
    assert monitor.alerts() == []


def test_a_cache_that_evicts_is_only_information(client, monitor):
    client.config_set("maxmemory-policy", "allkeys-lru")
    client.config_set("maxmemory", client.info()["used_memory"] + 2_000_000)
    monitor.run()
    for number in range(300):
        client.set(str(number), "x" * 10_000)
    assert monitor.alerts() == []
    assert monitor.find("redis.evictions").value > 0


def test_a_failed_save_that_stops_writes_is_critical(client, monitor, tmp_path):
    client.config_set("save", "3600 1")
    (tmp_path / "data").rmdir()
    client.bgsave()
    until(lambda: client.info()["rdb_last_bgsave_status"] == "err")
    (finding,) = monitor.alerts()
    assert (finding.check, finding.severity) == ("redis.saves", FindingSeverity.CRITICAL)
    assert finding.next_command.endswith(" bgsave")


def test_a_former_primary_that_rejects_writes_is_critical(client, monitor):
    monitor.run()
    client.replicaof("127.0.0.1", free_port())
    assert monitor.find("datastore.read_only").severity is FindingSeverity.WARNING
    with pytest.raises(driver.ReadOnlyError):
        client.set("key", "value")
    assert monitor.find("datastore.read_only").severity is FindingSeverity.CRITICAL


def test_a_server_that_refuses_the_monitor_as_full_is_a_finding(client, monitor):
    client.config_set("maxclients", 1)
    monitor.collectors = monitor.collectors[:1]
    assert monitor.find("datastore.connections").severity is FindingSeverity.CRITICAL


def test_a_full_server_is_a_finding_during_an_incident_without_an_account(client, monitor):
    client.config_set("requirepass", "secret")
    monitor.collectors = monitor.collectors[:1]
    with pytest.raises(CheckUnavailableError):
        monitor.run()
    client.config_set("maxclients", 1)
    assert monitor.find("datastore.connections", deep=True).severity is FindingSeverity.CRITICAL


def test_a_script_that_does_not_end_is_critical(server, client, monitor):
    client.config_set("lua-time-limit", 10)
    monitor.collectors = monitor.collectors[:1]
    monitor.run()

    def spin():
        with suppress(driver.RedisError):
            client.eval("while true do end", 0)

    thread = threading.Thread(target=spin)
    with driver.Redis("127.0.0.1", server[1], single_connection_client=True) as other:
        thread.start()
        try:
            (finding,) = until(monitor.alerts)
        finally:
            other.script_kill()
            thread.join()
    assert (finding.check, finding.severity) == ("redis.slow_commands", FindingSeverity.CRITICAL)


@pytest.mark.parametrize(
    ("system", "registry", "member", "key", "push"),
    [
        ("Celery", "_kombu.binding.mail", "mail\x06\x16\x06\x16mail", "mail\x06\x163", "LPUSH"),
        ("Sidekiq", "shop:queues", "mail", "shop:queue:mail", "LPUSH"),
        ("RQ", "rq:queues", "rq:queue:mail", "rq:queue:mail", "RPUSH"),
    ],
)
def test_a_queue_that_stops_moving_is_attributed_to_its_consumer(
    server, monitor, system, registry, member, key, push
):
    with ExitStack() as stack:
        producer, worker = (
            stack.enter_context(driver.Redis("127.0.0.1", server[1], db=3)) for _ in range(2)
        )
        producer.sadd(registry, member)
        take = worker.brpop if push == "LPUSH" else worker.blpop
        take([key], 0.01)
        monitor.run()
        for number in range(15):
            producer.execute_command(push, key, f"a{number}", f"b{number}")
            take([key], 1)
            assert monitor.alerts() == []
        for number in range(12):
            producer.execute_command(push, key, f"c{number}")
            monitor.run()
        (finding,) = monitor.alerts()
    assert (finding.check, finding.service) == ("queue.stuck_consumer", "web")
    assert (finding.severity, finding.value) == (FindingSeverity.CRITICAL, 27)
    assert system in finding.summary


def test_a_password_is_never_guessed_but_can_be_configured(server, client, monitor, tmp_path):
    client.config_set("requirepass", "secret")
    with pytest.raises(CheckUnavailableError, match="password_file"):
        monitor.run()
    (tmp_path / "password").write_text("secret\n")
    config = DatastoreConfig(
        address=f"127.0.0.1:{server[1]}", password_file=str(tmp_path / "password")
    )
    with closing(Monitor(server[0].pid, {"db": config})) as configured:
        assert configured.alerts() == []


def test_a_rejected_login_is_not_repeated_at_each_run(client, monitor):
    client.config_set("requirepass", "secret")
    before = client.info()["total_connections_received"]
    for _ in range(5):
        with pytest.raises(CheckUnavailableError):
            monitor.run()
    assert client.info()["total_connections_received"] == before + 1


@pytest.mark.parametrize("password", ["Tulip-42x", "Tulip-wrong"])
def test_a_single_run_is_replayed_without_passwords_and_jobs(server, client, tmp_path, password):
    client.config_set("slowlog-log-slower-than", 0)
    client.sadd("queues", "mail")
    client.lpush("queue:mail", "Orchid-job")
    client.config_set("requirepass", "Tulip-42x")
    (file := tmp_path / "password").write_text(password)
    with closing(Monitor(server[0].pid, {"db": DatastoreConfig(password_file=str(file))})) as it:
        results = it.replayed("Tulip", "Orchid")
    if password == "Tulip-42x":
        assert "redis.unsaved" in {it.check for it in results}
    else:
        assert [it.partition(":")[0] for it in results] == ["No access to db"] * 2


def test_two_systems_in_one_database_have_their_own_workers(client, monitor):
    with (
        running([*IDLE, "celery", "worker", "-Q", "mail"]) as celery,
        running([*IDLE, "rq", "worker"]) as rq,
    ):
        monitor.services += (
            ServiceTarget(name="mailer", pids=(celery.pid,)),
            ServiceTarget(name="exporter", pids=(rq.pid,)),
        )
        client.sadd("_kombu.binding.mail", "mail\x06\x16\x06\x16mail")
        client.lpush("mail", "Orchid")
        client.sadd("rq:queues", "rq:queue:files")
        client.rpush("rq:queue:files", "2")
        client.sadd("rq:workers", "rq:worker:w")
        client.hset("rq:worker:w", mapping={"queues": "files", "pid": rq.pid, "state": "busy"})
        client.zadd("rq:wip:files", {"1:run": 1})
        client.hset("rq:job:1", mapping={"worker_name": "w", "description": "app.export('Orchid')"})
        found = {it.object.name: it for it in monitor.replayed("Orchid")}
    assert (found["mail"].service, found["files"].service) == ("mailer", "exporter")
    assert "app.export" in found["files"].summary


def grow(monitor, push):
    """Add a job before each reading of two minutes, and return the last alert."""
    for number in range(24):
        push(f"job-{number}")
        found = monitor.alerts()
    (finding,) = found
    return finding


HUEY_CONSUMER = """
import sys, time, redis
link = redis.Redis("127.0.0.1", int(sys.argv[1]))
while not link.brpop(sys.argv[2], 1): pass
time.sleep(600)
"""


@pytest.mark.parametrize(
    ("key", "check", "words"),
    [
        ("huey.redis.shop", "queue.busy_consumer", "is busy"),
        ("huey.redis.other", "queue.unconsumed", "only for other queues"),
    ],
)
def test_a_huey_worker_is_busy_only_if_it_asks_for_no_job(
    server, client, monitor, monkeypatch, key, check, words
):
    # The monitor's clock is simulated, but the server's idle times are real.
    monkeypatch.setattr(attribution, "LISTENING_S", 0 if key.endswith("shop") else 600)
    with running([sys.executable, "-c", HUEY_CONSUMER, str(server[1]), key, "run_huey"]) as huey:
        until(lambda: "brpop" in {it["cmd"] for it in client.client_list()})
        monitor.services = (ServiceTarget(name="tasks", pids=(huey.pid,)), monitor.services[0])
        found = grow(monitor, lambda it: client.lpush("huey.redis.shop", it))
    assert (found.check, found.object.name) == (check, "shop")
    assert (found.severity, words in found.summary) == (FindingSeverity.WARNING, True)


def test_a_service_that_pops_from_an_unknown_list_may_hold_a_job(server, client, monitor):
    with running([sys.executable, "-c", HUEY_CONSUMER, str(server[1]), "letters"]) as worker:
        until(lambda: "brpop" in {known["cmd"] for known in client.client_list()})
        monitor.services += (ServiceTarget(name="mailer", pids=(worker.pid,)),)
        found = [
            finding.service for finding in monitor.run() if finding.check == "redis.job_consumer"
        ]
    assert found == ["mailer"]


def test_a_dramatiq_job_is_named_without_its_arguments(client, monitor):
    def push(job):
        client.hset("dramatiq:mail.msgs", job, '{"actor_name": "send", "args": ["Orchid"]}')
        client.rpush("dramatiq:mail", job)

    with running([*IDLE, "/venv/bin/dramatiq", "app", "--queues=mail"]) as worker:
        monitor.services += (ServiceTarget(name="tasks", pids=(worker.pid,), calls=("db",)),)
        found = grow(monitor, push)
        assert (found.check, found.service) == ("queue.stuck_consumer", "tasks")
        client.zadd("dramatiq:__heartbeats__", {"w": round(1_000 * time.time())})
        client.sadd("dramatiq:__acks__.w.mail", client.lpop("dramatiq:mail"))
        assert "busy with send." in grow(monitor, push).summary
        assert [it.service for it in monitor.replayed("Orchid") if "send" in it.summary] == [
            "tasks"
        ]


@pytest.mark.parametrize("key", ["huey.redis.shop", "dramatiq:default"])
def test_a_busy_worker_on_another_machine_pages_nobody(client, monitor, key):
    client.hset("dramatiq:default.msgs", "held", '{"actor_name": "send"}')
    client.zadd("dramatiq:__heartbeats__", {"w": round(1_000 * time.time())})
    client.sadd("dramatiq:__acks__.w.default", "held")
    client.rpush(key, "first")
    monitor.run()
    client.delete(key)
    push = client.lpush if key.startswith("huey") else client.rpush
    assert grow(monitor, lambda it: push(key, it)).severity is FindingSeverity.WARNING


TASK = '{"body": "Orchid", "headers": {"task": "t", "id": "%s"}, "properties": {"delivery_info": {"routing_key": "%s"}}}'


def backlogs(monitor):
    context = CheckContext(now_ms=monitor.now_ms, services=monitor.services)
    return {it.name: it.backlog for it in monitor.collectors[1].collect(context).work}


@pytest.mark.parametrize(
    ("binding", "keys"),
    [
        ("mail\x06\x16\x06\x16mail", ["mail", "mail\x06\x161", "mail\x06\x168"]),
        ("mail::mail", ["mail:2", "mail:3", "mail:7"]),
        ("sent.#||mail", ["mail", "mail|4", "mail|9"]),
        ("", ["mail", "mail\x06\x165", "mail:4"]),
    ],
)
def test_celerys_jobs_are_counted_in_whichever_list_they_are(client, monitor, binding, keys):
    if binding:
        client.sadd("_kombu.binding.tasks", binding)
    for key in keys:
        client.lpush(key, TASK % (key[-1], "mail"))
    assert backlogs(monitor) == {"mail (Celery)": 3}
    assert [it.value for it in monitor.replayed("Orchid") if it.object.name == "mail"] == [3]


@pytest.mark.parametrize("prefix", ["bull", "{shop}", "shop:jobs"])
@pytest.mark.parametrize("denied", [[], ["-zcard"]])
def test_bulls_jobs_are_counted_under_any_prefix_and_priority(client, monitor, prefix, denied):
    client.execute_command("ACL", "SETUSER", "default", *denied)

    def push(job):
        client.incr(f"{prefix}:mail:id")
        client.hset(f"{prefix}:mail:{job}", mapping={"timestamp": 1, "data": "{}"})
        client.zadd(f"{prefix}:mail:prioritized", {job: monitor.now_ms})

    for number in range(14):
        push(f"job-{number}")
        monitor.run()
    found = monitor.find("queue.unconsumed")
    assert (found.object.name, found.value) == ("mail", 14)
    assert f"zcard {prefix}:mail:prioritized" in found.next_command.replace("'", "")


def test_other_systems_are_found_by_their_structure_and_other_lists_are_not(client, monitor):
    client.zadd("huey.redis.ranked", {"a": 1, "b": 2})
    client.hset("shop:sms.msgs", "7", "{}")
    client.rpush("shop:sms", "7")
    client.incr("shop:tickets:id")
    client.rpush("shop:tickets:wait", "1")
    client.rpush("feed:1", "7")
    client.rpush("a.reply.celery.pidbox", '{"headers": {}, "properties": {"delivery_info": {}}}')
    assert backlogs(monitor) == {"ranked (Huey)": 2, "shop:sms (Dramatiq)": 1}


def test_a_queue_that_a_worker_has_not_registered_for_names_that_worker(client, monitor):
    with running([*IDLE, "/usr/bin/sidekiq", "-C", "queues.yml"]) as worker:
        monitor.services += (ServiceTarget(name="tasks", pids=(worker.pid,), calls=("db",)),)
        client.sadd("queues", "default")
        client.sadd("processes", "w")
        client.hset("w", mapping={"info": f'{{"pid": {worker.pid}, "queues": ["sms"]}}', "busy": 0})
        for number in range(14):
            client.lpush("queue:default", number)
            found = monitor.find("queue.unconsumed")
    assert found.summary.endswith(": tasks asks only for other queues.")


def test_a_fix_makes_a_server_that_rejects_writes_save_again(client, monitor, tmp_path):
    databases = Databases(lambda: monitor.collectors, SystemClock())
    monitor.run()
    databases.retry_save("db")
    assert "cmdstat_bgsave" not in client.info("commandstats")

    client.config_set("save", "3600 1")
    (obstacle := tmp_path / "data/dump.rdb").mkdir()
    client.bgsave()
    until(lambda: monitor.find("redis.saves"))
    obstacle.rmdir()
    databases.retry_save("db")

    until(lambda: not monitor.alerts())
    assert client.set("key", "value")


def test_a_refusal_without_a_check_of_its_own_is_quoted(client, monitor):
    monitor.run()
    client.config_set("min-replicas-to-write", 1)
    for _ in range(12):
        for command in (("SET", "key", "value"), ("EVALSHA", "0" * 40, 0)):
            with pytest.raises(driver.ResponseError):
                client.execute_command(*command)
    (finding,) = monitor.alerts()
    assert (finding.check, finding.value) == ("redis.refusals", 12)
    assert "“NOREPLICAS”" in finding.summary
    assert monitor.alerts(after_s=61) == []
