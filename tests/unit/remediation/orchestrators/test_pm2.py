"""PM2 applications, with values and against a real daemon if ``pm2`` is installed."""

import asyncio
import json
import os
import shutil
import signal
import subprocess

import msgspec
import pytest

from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import InstanceId, RestartService
from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.change import change
from engine.integrations.pm2.find import find_applications
from engine.integrations.pm2.read import ApplicationReader
from engine.integrations.pm2.state import (
    Pm2Environment,
    Pm2Instance,
    application_state,
    count_restarts,
)
from engine.observe.platforms.accounts import user_name
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.server.discovery.host_definitions import is_undefined, read_definition
from tests.programs import require
from tests.replayed import record, replayed

USER = user_name(os.geteuid())


def instance(status, pid=0, **more):
    return Pm2Instance(pid, Pm2Environment(status=status, **more), pid)


@pytest.mark.parametrize(
    "failed",
    [
        instance("errored"),
        instance("waiting restart"),
        instance("stopped", autorestart=False, exit_code=1),
    ],
)
def test_an_application_that_pm2_gave_up_on_has_failed(failed):
    seen = application_state([failed])
    assert (seen.alive, seen.on_purpose, seen.phase) == (False, False, OrchestratorPhase.NONE)


def test_an_errored_instance_is_reported_while_the_others_serve():
    seen = application_state([instance("errored"), instance("online", 7)])
    assert (seen.processes, [it.thing for it in seen.findings]) == ((7,), ["Instance 0"])


def test_only_automatic_restarts_are_counted():
    known, counts = None, []
    for status, started, created, total in (
        ("online", 1, 1, 9),
        ("stopping", 1, 5, 9),
        ("online", 6, 5, 10),
        ("online", 8, 5, 11),
    ):
        known = count_restarts(known, Pm2Environment("a", status, started, created, total))
        counts.append(known.automatic)
    assert counts == [0, 0, 0, 1]


async def test_the_saved_applications_of_a_dead_daemon_are_down_and_nothing_is_started(tmp_path):
    (tmp_path / "dump.pm2").write_text('[{"name": "api", "status": "online"}]')
    (found,) = (await find_applications(USER, str(tmp_path))).services
    assert (found.name, found.state) == ("api", "down (PM2 is not running)")
    assert not (tmp_path / "rpc.sock").exists()


@pytest.fixture
def pm2(tmp_path_factory):
    require("pm2", "node", "ps")
    home = tmp_path_factory.mktemp("pm2")
    variables = {
        "PATH": os.environ["PATH"],
        "PM2_HOME": str(home),
        "PM2_DISCRETE_MODE": "true",
        "PM2_DISABLE_VERSION_CHECK": "true",
    }

    def run(*words):
        subprocess.run(["pm2", *words], cwd=home, env=variables, check=True, capture_output=True)

    (home / "web.js").write_text("require('net').createServer().listen(0, '127.0.0.1')")
    (home / "bad.js").write_text("process.exit(3)")
    apps = [
        {"name": "web", "script": "web.js", "instances": 2},
        {
            "name": "bad",
            "script": "bad.js",
            "max_restarts": 2,
            "min_uptime": 60_000,
            "restart_delay": 10,
        },
    ]
    (home / "apps.json").write_text(json.dumps(apps))
    try:
        run("start", "apps.json")
        yield home, run
    finally:
        run("kill")


async def test_the_life_of_applications_under_a_real_daemon(pm2):
    (home, run), reader = pm2, ApplicationReader()
    bindings = {it: Pm2(app=it, user=USER, home=str(home)) for it in ("web", "bad")}
    restart, context = RestartService("a", InstanceId(0, 0, "")), ActionContext("", home, list, id)

    async def state(name, condition=lambda it: it.alive):
        async with asyncio.timeout(60):
            while True:
                if condition(seen := (await reader.poll(bindings))[name]):
                    return seen
                await asyncio.sleep(0.05)

    await state("bad", lambda it: it.exit == "code 3, errored in PM2")
    web = await state("web", lambda it: len(it.processes) == 2)
    shutil.copy(home / "web.js", home / "bad.js")
    await change(bindings["bad"], restart, context)
    os.kill((await state("bad", lambda it: it.pid)).pid, signal.SIGKILL)
    assert (await state("bad", lambda it: it.restarts)).last_exit == "signal 9"
    assert (await state("web")).processes == web.processes
    await change(bindings["web"], restart, context)
    assert set((await state("web")).processes).isdisjoint(web.processes)
    run("reload", "web")
    found = await find_applications(USER, str(home))
    assert [it.name for it in found.services if it.ports] == ["web"]
    assert (await state("web")).restarts == 0
    run("stop", "web")
    await state("web", lambda it: it.on_purpose)


async def test_an_application_that_a_new_daemon_lacks_is_down_and_not_removed(pm2):
    home, run = pm2
    web, bad = (Pm2(app=it, user=USER, home=str(home)) for it in ("web", "bad"))
    was = await read_definition(web)

    async def state(binding):
        seen = (await ApplicationReader().poll({"it": binding}))["it"]
        return await is_undefined(binding, was, [bad]), seen.alive, seen.on_purpose

    run("save")
    assert await state(web) == (False, True, False)
    run("delete", "web")
    assert await state(web) == (False, False, True)
    run("save")
    assert await state(web) == (True, False, True)
    run("start", "web.js")
    run("kill")
    run("resurrect")
    assert await state(web) == (False, False, False)
    run("save")
    assert (await state(web))[0]


async def test_a_restart_stays_in_its_namespace(pm2):
    home, run = pm2
    restart, context = RestartService("a", InstanceId(0, 0, "")), ActionContext("", home, list, id)
    unqualified = Pm2(app="cart", user=USER, home=str(home))
    assert "namespace" not in unqualified.identity
    run("start", "web.js", "--force", "--name", "cart", "--namespace", "blue")
    assert not await change(unqualified, restart, context)
    run("start", "web.js", "--force", "--name", "cart", "--namespace", "green")
    run("stop", "green")
    services = (await find_applications(USER, str(home))).services
    found = (msgspec.convert(it.resource, Pm2) for it in services)
    bindings = {it.namespace: it for it in found if it.app == "cart"}
    before = await ApplicationReader().poll(bindings)
    await change(bindings["blue"], restart, context)
    with pytest.raises(ActionRefusedError, match="several namespaces"):
        await change(unqualified, restart, context)
    after = await ApplicationReader().poll(bindings)
    assert after["blue"].pid not in (0, before["blue"].pid)
    assert (after["green"].alive, after["green"].on_purpose) == (False, True)


def test_the_saved_applications_are_replayed_without_their_variables(tmp_path):
    (tmp_path / "dump.pm2").write_text('[{"name": "api", "status": "online", "KEY": "hunter2"}]')

    def discover():
        found = asyncio.run(find_applications(USER, str(tmp_path))).services
        return [(it.name, it.state) for it in found]

    assert replayed(discover) == [("api", "down (PM2 is not running)")]
    assert "hunter2" not in repr(record(discover)[1])
