"""Tests of ``connect`` with stub tools on ``PATH`` that replay the output of the real tools."""

import json
import sys
from pathlib import Path
from typing import Any

import msgspec
import pytest

import main
from engine.config.loader import read_settings
from engine.integrations.docker.find import (
    discover_containers,
    docker_address,
    docker_host,
)
from engine.integrations.kubernetes.find import discover_workloads, kubernetes_context
from engine.observe.platforms.discovery_options import KubeContext
from engine.observe.platforms.tool_query import ToolQueryError, query_tool
from tests.unit.config.discovery.test_readers import CONFIG, PASSWORD, RECORDED, _workload

INSPECTED = RECORDED / "docker_inspect.json"


class Tools:
    """A directory that holds the only programs on ``PATH``."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def set_responses(self, tool: str, answers: dict[str, tuple[int, str]]) -> None:
        """Make ``tool`` print the response for the first of its arguments that is in ``answers``."""
        path = self.directory / tool
        path.write_text(
            f"#!{sys.executable} -S\nimport sys\n"
            f"for word, (code, text) in {answers!r}.items():\n"
            "    if word in sys.argv:\n"
            "        print(text, file=sys.stderr if code else sys.stdout)\n"
            "        sys.exit(code)\n"
            "sys.exit(9)\n"
        )
        path.chmod(0o755)

    def docker(self, containers: list[dict[str, Any]], host: str = "unix:///run/d.sock") -> None:
        context = [{"Endpoints": {"docker": {"Host": host}}}]
        self.set_responses(
            "docker",
            {
                "context": (0, json.dumps(context)),
                "ps": (0, "\n".join(str(it["Id"]) for it in containers)),
                "inspect": (0, json.dumps(containers)),
            },
        )


async def _refused(*_: object) -> None:
    raise ConnectionRefusedError


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tools:
    directory = tmp_path / "bin"
    directory.mkdir()
    monkeypatch.setenv("PATH", str(directory))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    # These services are fictitious: they have no connections to sample, and other processes may use
    # their ports.
    monkeypatch.setattr("engine.config.discovery.mapping.SAMPLE_CONNECTIONS_S", 0.0)
    monkeypatch.setattr("asyncio.selector_events.BaseSelectorEventLoop.sock_connect", _refused)
    return Tools(directory)


@pytest.fixture
def containers() -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(INSPECTED.read_text())
    return found


# --- one tool --------------------------------------------------------------------------------------


async def test_a_missing_failing_or_garbled_tool_is_reported_in_one_line(tools: Tools) -> None:
    assert (await discover_containers()).summary == "docker is not installed"
    denied = f"permission denied while trying to connect to http://me:{PASSWORD}@h"
    for code, output, expected, fix in [
        (1, denied, "permission denied for this user", "usermod"),
        (
            1,
            f"Cannot connect to the Docker daemon at tcp://me:{PASSWORD}@h",
            "cannot connect",
            "start",
        ),
        (1, "failed to connect to the docker API at unix:///run/d.sock", "cannot connect", "start"),
        (3, PASSWORD, "docker exited with code 3", "docker"),
    ]:
        tools.set_responses("docker", {"ps": (code, output)})
        discovery = await discover_containers()
        assert (discovery.answered, discovery.summary) == (False, expected)
        assert fix in discovery.fix
    tools.set_responses("docker", {"ps": (0, "a"), "inspect": (0, "no JSON")})
    assert (await discover_containers()).summary == "the output is not JSON"


async def test_a_tool_that_hangs_is_killed(tools: Tools) -> None:
    path = tools.directory / "slow"
    path.write_text(f"#!{sys.executable} -S\nimport time\ntime.sleep(60)")
    path.chmod(0o755)

    with pytest.raises(ToolQueryError, match=r"slow did not respond within 0.3 s"):
        await query_tool("slow", timeout_s=0.3)


async def test_a_remote_docker_host_is_named_without_its_password(
    tools: Tools, containers: list[dict[str, Any]]
) -> None:
    tools.docker(containers, f"tcp://me:{PASSWORD}@10.0.0.3:2376")

    assert await docker_host() == "10.0.0.3"
    tools.docker(containers, "unix:///run/user/1000/docker.sock")
    assert await docker_host() == ""
    assert await docker_address() == "unix:///run/user/1000/docker.sock"
    found = await discover_containers(is_far=True)
    # The processes and ports of a remote Docker host do not belong to this machine.
    assert [(it.pid, it.ports, it.pages) for it in found.services] == [(0, (), ())] * 4


async def test_a_cluster_is_queried_in_its_context_and_reports_our_permissions(
    tools: Tools,
) -> None:
    assert await kubernetes_context() is None
    listed = json.dumps({"items": [_workload("Deployment", "orders")]})
    tools.set_responses(
        "kubectl", {"config": (0, json.dumps(CONFIG)), "get": (0, listed), "auth": (1, "no")}
    )
    context = await kubernetes_context()
    assert context is not None

    discovery = await discover_workloads(context)

    assert discovery.summary.endswith("1 service in 1 namespace; read-only access")
    assert discovery.fix == "main.py connect --print-permissions"


KUBECTL = """#!{python} -S
import json, sys
words = sys.argv[1:]
place = next((it.partition("=")[2] for it in words if it.startswith("--namespace=")), "")
if "auth" in words:
    print("yes" if place == "shop" else "no")
elif place in {may}:
    print(json.dumps({{"items": {items} if place == "shop" else []}}))
else:
    print(json.dumps({{"items": []}}))
    where = f'in the namespace "{{place}}"' if place else "at the cluster scope"
    sys.exit(f'pods is forbidden: User "bob" cannot list resource "pods" in API group "" {{where}}')
"""


async def test_a_user_who_may_read_one_namespace_sees_that_namespace(tools: Tools) -> None:
    context = KubeContext("prod", "shop", "k8s.example.com", "bob")
    path = tools.directory / "kubectl"

    def may_read(*namespaces: str) -> None:
        items = [_workload("Deployment", "orders")]
        path.write_text(KUBECTL.format(python=sys.executable, may=namespaces, items=items))
        path.chmod(0o755)

    may_read("shop")
    discovery = await discover_workloads(context)
    found = "prod at k8s.example.com as bob: 1 service in 1 namespace; can read and restart"
    assert discovery.summary.startswith(f"{found}; no permission to list namespaces")
    assert (await discover_workloads(context, ["data"])).fix.endswith("--user=bob --namespace=data")
    may_read("shop", "empty")
    nothing = await discover_workloads(context, ["empty"])
    assert nothing.summary == "prod at k8s.example.com as bob: no services found in empty"
    may_read()
    discovery = await discover_workloads(context)
    assert (
        discovery.answered,
        discovery.summary.startswith("prod: bob has no permission to read"),
    ) == (
        False,
        True,
    )
    assert discovery.fix == "main.py connect --namespace NAME"
    may_read("data")
    discovery = await discover_workloads(msgspec.structs.replace(context, namespace="data"))
    assert "no services found in data; no permission to list" in discovery.summary
    assert discovery.fix == "main.py connect --namespace NAME"


async def test_a_service_account_searches_its_own_namespace_first(tools: Tools) -> None:
    user = "system:serviceaccount:shop:incident-commander"
    items = [_workload("Deployment", "orders")]
    path = tools.directory / "kubectl"
    text = KUBECTL.replace('"bob"', f'"{user}"')
    path.write_text(text.format(python=sys.executable, may=("shop",), items=items))
    path.chmod(0o755)

    discovery = await discover_workloads(KubeContext("prod", "default", "k8s.example.com", "ic"))

    assert [it.name for it in discovery.services] == ["orders"]


STRICT = """#!{python} -S
import json, sys
words = sys.argv[1:]
place = next((it.partition("=")[2] for it in words if it.startswith("--namespace=")), "")
if "auth" in words:
    print("yes" if words[-2] in {may_patch} else "no")
    sys.exit(0)
asked = words[words.index("get") + 1].split(",")
there = [it for it in {items} if it["kind"].lower() + "s" in [kind.partition(".")[0] for kind in asked]]
there = [it for it in there if place in ("", it["metadata"]["namespace"])]
refused = [it for it in asked if it.partition(".")[0] in {hidden}]
print(json.dumps({{"items": [it for it in there if it["kind"].lower() + "s" not in {hidden}]}}))
where = f'in the namespace "{{place}}"' if place else "at the cluster scope"
for kind, _, group in [it.partition(".") for it in refused]:
    said = f'User "bob" cannot list resource "{{kind}}" in API group "{{group}}" {{where}}'
    print(f"Error from server (Forbidden): {{kind}} is forbidden: {{said}}", file=sys.stderr)
sys.exit(bool(refused))
"""


def _strict(tools: Tools, hidden: list[str], may_patch: list[str]) -> None:
    """Set up a cluster with two workloads and a Service, where the user may not read all kinds."""
    front = {"kind": "Service", "metadata": {"name": "orders", "namespace": "shop"}, "spec": {}}
    items = [_workload("Deployment", "orders"), _workload("StatefulSet", "db"), front]
    path = tools.directory / "kubectl"
    path.write_text(
        STRICT.format(python=sys.executable, hidden=hidden, may_patch=may_patch, items=items)
    )
    path.chmod(0o755)


async def test_unreadable_kinds_are_listed_beside_the_readable_ones(tools: Tools) -> None:
    context = KubeContext("prod", "shop", "k8s.example.com", "bob")
    workloads = ["deployments", "statefulsets", "daemonsets", "cronjobs", "jobs"]

    _strict(tools, hidden=workloads, may_patch=[])
    discovery = await discover_workloads(context)
    assert (discovery.answered, discovery.summary) == (
        False,
        "prod: bob has no permission to read deployments, statefulsets, daemonsets, cronjobs, jobs",
    )

    _strict(tools, hidden=["statefulsets"], may_patch=["deployments.apps"])
    discovery = await discover_workloads(context)
    assert [it.name for it in discovery.services] == ["orders"]
    assert discovery.summary.endswith(
        "; can read and restart; bob has no permission to read statefulsets"
    )
    assert "--clusterrole=view --user=bob" in discovery.fix


async def test_permission_to_restart_only_named_workloads_is_recognised(tools: Tools) -> None:
    context = KubeContext("prod", "shop", "k8s.example.com", "bob")

    _strict(tools, hidden=[], may_patch=["deployments.apps/orders", "statefulsets.apps/db"])
    discovery = await discover_workloads(context)
    assert (discovery.summary.rpartition("; ")[2], discovery.fix) == ("can read and restart", "")

    _strict(tools, hidden=[], may_patch=["deployments.apps/orders"])
    discovery = await discover_workloads(context)
    assert discovery.summary.endswith("; can read and restart, but cannot restart db")
    assert discovery.fix == "main.py connect --print-permissions"


# --- the whole command -------------------------------------------------------------------------------


def _connect(*words: str) -> int:
    return main.main(["connect", "mine.toml", "--no-start", "--only", "docker", *words])


def test_a_file_is_written_once_and_then_only_added_to(
    tools: Tools, containers: list[dict[str, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    tools.docker([it for it in containers if it["Name"] != "/legacy"])
    assert _connect("--yes") == 0
    file = Path("mine.toml")
    mine = f"# mine\n{file.read_text()}"
    file.write_text(mine)
    assert _connect("--yes") == 0
    assert file.read_text() == mine
    tools.docker(containers)

    # Without a terminal, the user cannot have confirmed.
    assert _connect() == 0
    assert file.read_text() == mine
    assert _connect("--yes") == 0

    assert file.read_text().startswith(mine.rstrip())
    assert [it.name for it in read_settings(file)[1].service] == ["api", "cache", "db", "legacy"]
    captured = capsys.readouterr()
    assert "New: legacy. Add to mine.toml?" in captured.out
    assert PASSWORD not in captured.out + captured.err + file.read_text()


def test_a_remote_docker_host_is_skipped_unless_the_user_confirms(
    tools: Tools, containers: list[dict[str, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    tools.docker(containers, "ssh://ops@far.example.com")

    assert _connect("--yes") == 1
    captured = capsys.readouterr()
    assert "Also discover services in Docker on far.example.com?" in captured.out
    assert "no services were found on this machine" in captured.err
    assert not Path("mine.toml").exists()
    assert _connect("--yes", "--remote") == 0


def test_a_file_that_defines_its_fleet_is_accepted_although_nothing_runs_locally(
    tools: Tools, capsys: pytest.CaptureFixture[str]
) -> None:
    tools.docker([])
    text = 'name = "far"\n\n[[service]]\nname = "orders"\n'
    Path("mine.toml").write_text(text)

    assert _connect("--yes") == 0
    assert Path("mine.toml").read_text() == text
    assert "cannot be restarted" in capsys.readouterr().out


def test_a_file_that_is_not_a_settings_file_is_left_unchanged(
    tools: Tools, containers: list[dict[str, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    tools.docker(containers)
    Path("mine.toml").write_text("[tool.ruff]\nline-length = 100\n")

    assert _connect("--yes") == 2
    assert "or choose another settings file" in capsys.readouterr().err
    assert Path("mine.toml").stat().st_size == 30


def test_the_rights_flag_prints_only_the_permissions(
    tools: Tools, containers: list[dict[str, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    tools.docker(containers)

    assert _connect("--print-permissions") == 0

    captured = capsys.readouterr()
    assert "ALLOW_RESTARTS=1" in captured.out
    assert "✓" not in captured.out
    assert not Path("mine.toml").exists()


def _connect_cluster(tools: Tools, *items: dict[str, Any]) -> int:
    listed = json.dumps({"items": items})
    tools.set_responses(
        "kubectl", {"config": (0, json.dumps(CONFIG)), "get": (0, listed), "auth": (0, "yes")}
    )
    words = ("--no-start", "--only", "kubernetes", "--remote", "--yes")
    return main.main(["connect", "mine.toml", *words])


def test_missing_calls_are_reported_until_the_user_configures_them(
    tools: Tools, capsys: pytest.CaptureFixture[str]
) -> None:
    items = [_workload("Deployment", it) for it in ("orders", "stock")]
    message = "no calls between these services were found"

    assert _connect_cluster(tools, *items) == 0
    assert message in capsys.readouterr().out
    file = Path("mine.toml")
    file.write_text(
        file.read_text().replace('name = "orders"', 'name = "orders"\ncalls = ["stock"]')
    )
    assert _connect_cluster(tools, *items) == 0
    assert message not in capsys.readouterr().out


def test_the_user_facing_service_is_derived_from_the_configured_probe_url(
    tools: Tools, capsys: pytest.CaptureFixture[str]
) -> None:
    front = {
        "kind": "Service",
        "metadata": {"name": "stock", "namespace": "shop"},
        "spec": {"clusterIP": "10.0.0.12", "selector": {"app": "stock"}, "ports": [{"port": 80}]},
    }
    items = [*(_workload("Deployment", it) for it in ("orders", "stock")), front]
    assert _connect_cluster(tools, *items) == 0
    file = Path("mine.toml")
    file.write_text(f'{file.read_text()}\n[promise]\nurl = "http://10.0.0.12/"\n')
    capsys.readouterr()

    assert _connect_cluster(tools, *items) == 0
    assert "[probe] monitors http://10.0.0.12/, which stock serves" in capsys.readouterr().out
    file.write_text(f'{file.read_text()}service = "orders"\n')
    assert _connect_cluster(tools, *items) == 0
    assert "[probe] monitors http://10.0.0.12/, which orders serves" in capsys.readouterr().out
