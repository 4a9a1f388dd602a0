"""The recent requests in the output that a platform keeps of a service."""

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.read import recent

LINE = b'10.0.0.1 - - [22/Dec/2026:03:20:01 +0000] "GET /cart HTTP/1.1" 502 10 "-" "curl/8"'


def read(monkeypatch, service, header):
    commands = []
    monkeypatch.setattr(recent, "process_tree", lambda pid: [pid, pid + 1])
    monkeypatch.setattr(recent, "_output_of", lambda it: commands.append(it) or [header + LINE])
    requests, _, shown = recent.recent_requests(service)
    return [it.status for it in requests], [" ".join(it) for it in commands], shown


def test_a_containers_output_comes_from_docker(monkeypatch):
    service = ServiceTarget(name="web", pids=(7,), containers=("a" * 16,))

    assert read(monkeypatch, service, b"2026-12-22T03:20:01.000000000Z ") == (
        [502],
        [f"docker logs --timestamps --tail=3000 -- {'a' * 16}"],
        f"docker logs --tail=200 {'a' * 12}",
    )


def test_the_output_of_other_processes_comes_from_the_journal(monkeypatch):
    service = ServiceTarget(name="web", pids=(7,))

    assert read(monkeypatch, service, b"1797909601.000000 host web[7]: ") == (
        [502],
        ["journalctl --boot --quiet --output=short-unix --lines=3000 _PID=7 _PID=8"],
        "journalctl --boot --lines=200 _PID=7 _PID=8",
    )
