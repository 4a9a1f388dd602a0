"""The comparison with Netdata and Monit: what it counts, and how it judges the ratios."""

import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli import CommandError
from lab.bench import peer_cost
from lab.bench.peer_fleet import MONIT, NETDATA, PRODUCT, ToolCost, netdata_plugins, process_tree

TOOL = """
import subprocess, sys
subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])
with subprocess.Popen(["cat"]) as plugin:
    print(plugin.pid, flush=True)
"""


def test_a_tool_is_charged_for_its_running_and_its_exited_children() -> None:
    argv = [sys.executable, "-c", TOOL]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tool:
        assert tool.stdout is not None
        plugin = int(tool.stdout.readline())
        tree = process_tree(tool.pid)

    assert set(tree) == {tool.pid, plugin}
    assert sum(tree.values()) >= 0.27


def test_the_cpu_target_is_a_ratio_to_netdata_that_depends_on_the_size_of_the_fleet() -> None:
    costs = {
        PRODUCT: ToolCost(6.0, 200.0, 9, 50.0),
        NETDATA: ToolCost(1.0, 50.0, 5),
        MONIT: ToolCost(0.0, 2.0, 1),
    }

    judged = [(it.value, it.holds) for it in peer_cost.figures(costs) if it.aim]

    large = [(it.value, it.holds) for it in peer_cost.figures(costs, is_large=True) if it.aim]

    assert judged == [(200.0, True), (50.0, False), (6.0, False)]
    assert large == [(6.0, True)]


def test_netdata_gets_its_plugins_but_not_the_script_that_queries_cloud_metadata(tmp_path):
    stock = tmp_path / "usr/lib/netdata/plugins.d"
    stock.mkdir(parents=True)
    (stock / "apps.plugin").write_text("a plugin")
    (stock / "system-info.sh").write_text("#!/bin/sh\necho queried")

    plugins = netdata_plugins(tmp_path / "plugins", tmp_path)

    assert (plugins / "apps.plugin").read_text() == "a plugin"
    assert subprocess.check_output([plugins / "system-info.sh"]) == b""


def test_a_missing_peer_is_named_with_the_command_that_gets_it(tmp_path: Path) -> None:
    (tmp_path / "usr/bin").mkdir(parents=True)
    (tmp_path / "usr/bin/monit").touch(mode=0o755)

    with pytest.raises(CommandError, match=r"^Netdata not found .* apt-get download .* --peers"):
        peer_cost.bench(tmp_path, 1.0)
