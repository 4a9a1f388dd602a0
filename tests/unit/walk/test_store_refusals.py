"""A data store's repeated refusal is quoted, whether or not a rule knows it."""

import os

import pytest

from engine.observe.topology.health import Availability
from engine.observe.walk.model import LogLine, WalkedService
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.walker import walk_service

UNKNOWN = 'FATAL:  database "ledger" is not currently accepting connections'


def walk(line, ages_s=(5, 20, 40), uptime_s=3_600, *, is_store=True):
    class Logged(LocalSystem):
        def recent_lines(self, service):
            return [
                LogLine(age_s, f"2031-03-04 10:00:07 UTC [{700 + age_s}] {text}")
                for age_s in ages_s
                for text in line.splitlines()
            ]

        def uptime_s(self, service):
            return uptime_s

    services = {"db": WalkedService(name="db", pids=(os.getpid(),), is_store=is_store)}
    return walk_service("db", services, Logged(services, 1))


@pytest.mark.parametrize(
    "line", [UNKNOWN, "[Warning] Host 'app.example.test' is not allowed to connect to this MariaDB"]
)
def test_a_repeated_refusal_is_quoted_as_a_suspicion(line):
    found = walk(line)
    assert (found.state, found.cause.is_confirmed) == (Availability.UNKNOWN, False)
    assert found.cause.summary.startswith("db has logged 3 times in the last minutes: “")
    assert line[-20:] in found.cause.summary


@pytest.mark.parametrize(
    "line",
    [
        "FATAL:  terminating connection due to idle-session timeout",
        'FATAL:  role "postgres" does not exist',
        "[Warning] Access denied for user 'root'@'localhost' (using password: NO)",
        'ERROR:  duplicate key value violates unique constraint "tags_pkey"',
    ],
)
def test_routine_errors_are_no_refusals(line):
    assert walk(line).cause is None


def test_one_refusal_does_not_hide_another():
    found = walk(f'{UNKNOWN}\nFATAL:  role "audit" is not permitted to log in')
    assert "accepting connections" in found.cause.summary
    assert "not permitted to log in" in found.cause.summary


def test_few_or_old_refusals_and_those_of_a_start_do_not_count():
    assert walk(UNKNOWN, (5, 20)).cause is None
    assert walk(UNKNOWN, (90, 100, 110)).cause is None
    assert walk(UNKNOWN, (50, 51, 52), uptime_s=55).cause is None


def test_an_application_is_no_store():
    assert walk(UNKNOWN, is_store=False).cause is None
