"""A walk stops asking a daemon that hangs, and reports the logs as unread."""

from engine.integrations.docker import walk
from engine.observe.walk.model import WalkedService

STOPPED = [WalkedService(name=it, is_running=False, containers=(it,)) for it in ("web", "db")]


def test_no_further_log_is_requested_after_a_timeout(monkeypatch):
    queried, failures = [], {}

    def hang(*argv):
        queried.append(argv[-1])
        raise TimeoutError

    monkeypatch.setattr(walk, "query_tool", hang)
    platform = walk.DockerWalk(failures)
    assert [platform.last_start(it, "").lines for it in STOPPED] == [[], []]
    assert (queried, len(failures)) == (["web"], 2)
