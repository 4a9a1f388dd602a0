"""A real Apache serves a static front page, and CGI applications below it."""

import os
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest

from engine.observe.checks.traffic.visited_pages import VisitedPage
from tests.programs import require
from tests.unit.checks.sites.test_real_sites import Server
from tests.unit.topology.test_real_proxies import MODULES, wait_until

APACHE = (
    "".join(
        f"LoadModule {it}_module {MODULES}/mod_{it}.so\n"
        for it in ("mpm_prefork", "authz_core", "alias", "dir", "cgi", "proxy", "proxy_fcgi")
    )
    + """ServerName localhost\nListen 127.0.0.1:PORT\nPidFile DIR/pid\nErrorLog DIR/errors
DefaultRuntimeDir DIR\nCustomLog DIR/access "%U %>s"
<FilesMatch \\.php$>\nSetHandler proxy:unix:DIR/php.sock|fcgi://localhost\n</FilesMatch>
<VirtualHost *:PORT>\nServerName a.test\nDocumentRoot DIR/www
ScriptAlias /app DIR/app.cgi\nScriptAlias /wiki DIR/wiki.cgi\n</VirtualHost>"""
)


def respond(script, status):
    script.write_text(f"#!/bin/sh\nprintf 'Status: {status}\\n\\n'\n")
    script.chmod(0o755)


@pytest.fixture
def server():
    require("apache2")
    with tempfile.TemporaryDirectory() as name:
        found = Server(directory := Path(name))
        found.visits.common_pages = {
            "a.test": [VisitedPage(it, found.now_ms) for it in ("/app", "/wiki")]
        }
        (directory / "www").mkdir()
        (directory / "www/index.html").write_text("hello")
        respond(directory / "app.cgi", 200)
        respond(directory / "wiki.cgi", 500)
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        (directory / "conf").write_text(APACHE.replace("PORT", str(port)).replace("DIR", name))
        command = ["apache2", "-X", "-f", f"{name}/conf"]
        with subprocess.Popen(command, start_new_session=True) as apache:
            found.processes["apache2"] = apache
            try:
                wait_until((directory / "pid").exists)
                wait_until(lambda: found.step(30_000) and requests(found, "/app 200") > 2)
                yield found
            finally:
                os.killpg(apache.pid, signal.SIGKILL)


def requests(server, line):
    return (server.directory / "access").read_text().count(line)


def test_a_site_without_php_files_has_no_route_to_the_server_wide_handler(server):
    assert not any(it.upstreams for it in server.map.sites[0].routes)


def test_a_site_is_down_while_its_mounted_application_fails(server):
    respond(server.directory / "app.cgi", 500)
    [found] = wait_until(server.critical)

    assert (found.site, found.service) == ("a.test", "apache2")
    assert "GET /app: HTTP 500" in found.summary
    respond(server.directory / "app.cgi", 200)
    wait_until(lambda: not server.critical())


def test_a_mount_that_has_never_served_a_page_is_no_outage(server):
    wait_until(lambda: server.step(30_000) and requests(server, "/wiki 500") > 4)

    assert (server.step(0), server.result.findings) == ({"a.test": "up"}, ())
