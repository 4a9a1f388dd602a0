"""The secrets of a small fleet appear in no output of a whole engine, during and after an incident."""

import asyncio
import json
import lzma
import re
import sys
from base64 import b64decode
from pathlib import Path

import aiohttp
import pytest
from mcp import Client, StdioServerParameters
from mcp.client.stdio import stdio_client

from engine.outputs.web.address import web_address
from tests.fleet.commands import command, environment
from tests.fleet.test_notifications import BASELINE_S, ask
from tests.fleet.test_phone import SETTINGS, Site
from tests.receivers.office import open_office
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.slow, pytest.mark.timeout(420)]

SECRETS = {
    "route": "7c1e94d0b6a35f82e4d97a0c3b58f16e",
    "log": "Xq7Lm2Rv9Tb4Kz8Wc3Hn",
    "log in one case": "zyjc83tt4qomjaxpucme",
    "argument": "Wk4tulip-Qe9horse",
    "variable": "Vr8maple-Zu3otter",
    "note": "Nt5cedar-Hy2badger",
}
SERVICE = """
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        is_broken = os.path.exists("broken")
        if is_broken:
            print(f"ERROR the bank rejected {open('broken').read()} for GET {self.path}")
            print("ERROR cannot connect to", os.environ["DATABASE_URL"], "as", *sys.argv)
        self.send_response(500 if is_broken else 200); self.end_headers()
open("orders.pid", "w").write(str(os.getpid()))
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
PROGRAMS = """
[unix_http_server]
file={folder}/supervisor.sock
[supervisord]
logfile={folder}/supervisord.log
pidfile={folder}/supervisord.pid
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[program:orders]
command={python} -u orders.py {port} --db-password {argument}
environment=DATABASE_URL="postgres://shop:{variable}@db/shop"
directory={folder}/site
stdout_logfile={folder}/orders.log
"""
SOURCES = """
[health]
orders = "{url}"
[probe]
url = "{url}"
service = "orders"
[[log]]
service = "orders"
path = "{folder}/orders.log"
format = "plain"
"""


async def command_outputs(site: Site) -> dict[str, str]:
    recording = site.directory / "recording.json.xz"
    lines = (
        *("status --json", "doctor", "fleet show", "ask why", "incident explain"),
        *("incident show", "incident show --json", "incident export --format html"),
        f"incident export-recording --out {recording}",
    )
    where = ("--data-dir", str(site.paths.root))
    results = await asyncio.gather(*(ask(site.directory, *it.split(), *where) for it in lines))
    outputs = {line: text for line, (_, text) in zip(lines, results, strict=True)}
    assert [it for it in outputs.values() if "--help)" in it] == []
    return outputs | {"recording": lzma.decompress(recording.read_bytes()).decode()}


async def web_pages(site: Site) -> dict[str, str]:
    base, token = re.findall(r"(http\S+/)login\?token=(\S+)", await site.run("web"))[0]
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser:
        origin = {"Origin": base.rstrip("/")}
        home = await browser.post(f"{base}login", data={"token": token}, headers=origin)
        base = str(home.url)
        return {
            f"/{it}": await (await browser.get(base + it, raise_for_status=True)).text()
            for it in ("", "incident?id=1", "service?name=orders", "history")
        }


async def tool_results(site: Site) -> dict[str, str]:
    program, *words = command("serve", "mcp", "--log-lines", "--data-dir", str(site.paths.root))
    server = StdioServerParameters(command=program, args=words, env=environment(site.directory))
    results = {}
    async with Client(stdio_client(server)) as client:
        for tool in (await client.list_tools()).tools:
            required = tool.input_schema.get("required", ())
            result = await client.call_tool(tool.name, dict.fromkeys(required, "orders"))
            results[f"tool {tool.name}"] = result.model_dump_json()
    return results


async def exported_ledger(site: Site) -> dict[str, str]:
    file = site.directory / "ledger.jsonl"
    words = ("admin", "verify", str(site.paths.engine_ledger), "--unsealed", "--export", str(file))
    code, text = await ask(site.directory, *words)
    assert code == 0, text
    encoded = re.findall(r'"([\w+/]{100,}=*)"', file.read_text())
    return {"ledger": b"\n".join(map(b64decode, encoded)).decode("latin-1")}


async def test_no_output_of_an_incident_has_a_planted_secret(tmp_path: Path) -> None:
    outputs: dict[str, str] = {}
    async with open_office(tmp_path) as office:
        site, settings, programs = Site(tmp_path, office), tmp_path / "a.toml", tmp_path / "s.conf"
        (home := tmp_path / "site").mkdir()
        (home / "orders.py").write_text(SERVICE)
        values = {"folder": tmp_path, "python": sys.executable, "port": site.port, **SECRETS}
        url = f"http://127.0.0.1:{site.port}/hooks/{SECRETS['route']}"
        programs.write_text(PROGRAMS.format(**values))
        notify = office.settings("webhook = true", f'listen = "127.0.0.1:{site.port + 1}"')
        settings.write_text((SETTINGS + SOURCES).format(url=url, **values) + notify)
        supervisord = (sys.executable, "-m", "supervisor.supervisord", "-n", "-c", str(programs))
        engine = command(
            "serve", "engine", "--config", str(settings), "--data-dir", str(site.paths.root)
        )
        async with site.process(*supervisord, log="supervisor"):
            await until(site.is_serving, 60)
            async with site.process(*engine, log="engine"):
                await until(lambda: site.paths.stream_address.exists(), 90)
                await until(lambda: web_address(site.paths), 90)
                await asyncio.sleep(BASELINE_S)
                (home / "broken").write_text(f"{SECRETS['log']} {SECRETS['log in one case']}")
                await until(lambda: "<secret>" in json.dumps(office.webhook.events), 120)
                await site.run("incident", "note", "1", f"Trying password={SECRETS['note']}")
                readers = (command_outputs, web_pages, tool_results, exported_ledger)
                for it in await asyncio.gather(*(read(site) for read in readers)):
                    outputs |= it
        outputs["webhook"] = json.dumps(office.webhook.events)
        outputs["own log"] = (tmp_path / "engine.log").read_text()

    found = [
        (source, name)
        for source, secret in SECRETS.items()
        for name, text in outputs.items()
        if secret[4:16] in text
    ]
    assert found == []
    # The search proves something only if the outputs show the places of the secrets.
    for name, text in (
        ("/service?name=orders", "the bank rejected"),
        ("tool logs", "postgres://shop:<secret>@"),
        ("tool logs", "/hooks/<secret>"),
        ("tool processes", "orders.py"),
        ("incident show", "password=<secret>"),
        ("ledger", "password=<secret>"),
    ):
        assert text in outputs[name], name
