"""The public Python API matches its reference page, and the page's examples run in a checkout and as a package."""

import asyncio
import dataclasses
import io
import os
import re
import shutil
import subprocess
import sys
import tomllib
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

import incident_commander as api
from engine.core.clock import SystemClock
from engine.core.net.token import load_or_create_token
from engine.core.paths import DataPaths
from engine.integrations.command import read as command_read
from engine.integrations.command.binding import CommandBinding
from engine.observe.platforms import user_commands
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channels.command import CommandChannel
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.message import NotificationMessage
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.sections import certificate_file
from engine.stream.hub import Hub
from engine.stream.state import Health, ScreenState, ServiceRow, TimelineEntry
from engine.stream.wire import CommandReply, Lane, LaneEvent, SignedCommand
from tests.fleet.stored import unpacked
from tests.until import until

ROOT = Path(__file__).resolve().parents[3]
PAGE = (ROOT / "docs/reference/python-api.md").read_text(encoding="utf-8")
EXAMPLES = {name: code for code, name in re.findall(r"```python\n(# (\S+).*?)```", PAGE, re.DOTALL)}
SETTINGS = tomllib.loads("".join(re.findall(r"```toml\n(.*?)```", PAGE, re.DOTALL)))
CLOSED = TimelineEntry(1_500, 7, "closed", "council", "all is well", "recovered")


@pytest.fixture(autouse=True)
def private_directories(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))


@pytest.fixture(scope="module")
def drill(tmp_path_factory: pytest.TempPathFactory) -> Path:
    archive = ROOT / "tests/formats/format-3.tar.xz"
    return unpacked(archive, tmp_path_factory.mktemp("stored")) / "drill"


@pytest.fixture(scope="module")
def site_packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the package in the layout of a wheel, which ``test_installed.py`` checks."""
    package = tmp_path_factory.mktemp("site") / "incident_commander"
    package.mkdir()
    for name in ("assets", "chaos", "controlroom", "engine", "infra", "lab", "main.py"):
        (package / name).symlink_to(ROOT / name)
    shutil.copy(ROOT / "incident_commander.py", package / "__init__.py")
    return package.parent


@pytest.fixture(params=["checkout", "package"])
def program(request: pytest.FixtureRequest, tmp_path: Path, site_packages: Path) -> Path:
    """A user's directory with the examples and with its own ``engine`` and ``main``."""
    directory = tmp_path / "program"
    directory.mkdir(mode=0o755)
    for name in ("engine", "main"):
        (directory / f"{name}.py").write_text("OWNER = 'user'\n")
    # The actuator passes no PYTHONPATH, so each script extends its own import path.
    library = ROOT if request.param == "checkout" else site_packages
    start = f"import sys, engine, main\nsys.path.append({str(library)!r})\n"
    end = "import engine, main\nassert engine.OWNER == main.OWNER == 'user'\n"
    for name, code in EXAMPLES.items():
        (directory / name).write_text(start + code + end)
        (directory / name).chmod(0o644)
    return directory


def python(directory: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *arguments], cwd=directory, capture_output=True, text=True, timeout=120
    )


def first_column(heading: str) -> list[str]:
    table = PAGE.partition(f"\n| {heading} |")[2].partition("\n\n")[0]
    return re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE)


def test_the_page_lists_exactly_the_public_names() -> None:
    defined = {
        name for name, it in vars(api).items() if getattr(it, "__module__", "") == api.__name__
    }

    assert sorted(first_column("name")) == sorted(api.__all__)
    assert {name for name in defined if not name.startswith("_")} <= set(api.__all__)
    assert "Every name that this page does not list is internal." in PAGE


@pytest.mark.parametrize(
    "name", [it for it in api.__all__ if dataclasses.is_dataclass(getattr(api, it))]
)
def test_the_page_lists_every_field(name: str) -> None:
    fields = [it.name for it in dataclasses.fields(getattr(api, name))]

    assert first_column(f"field of `{name}`") == fields


def test_every_example_has_a_test() -> None:
    assert set(EXAMPLES) == {"incidents.py", "verify.py", "follow.py", "channel.py", "executor.py"}
    assert PAGE.count("```python") == len(EXAMPLES)


def test_the_import_loads_only_the_standard_library_and_keeps_the_import_path() -> None:
    code = (
        "import sys; before = set(sys.modules), [*sys.path]; import incident_commander\n"
        "assert sys.path == before[1]\n"
        "print(*{it.partition('.')[0] for it in sys.modules.keys() - before[0]} - sys.stdlib_module_names)"
    )

    assert python(ROOT, "-c", code).stdout.split() == ["incident_commander"]


def test_run_starts_the_command_line(site_packages: Path) -> None:
    for directory in (ROOT, site_packages):
        done = python(directory, "-c", "from incident_commander import run; run()", "--version")

        assert (done.returncode, done.stdout.split()[:1]) == (0, ["incident-commander"])


def test_the_incidents_example_lists_a_stored_incident(program: Path, drill: Path) -> None:
    done = python(program, "incidents.py", drill)

    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("1 recovered payments 0:00:")


def test_the_verify_example_accepts_a_stored_ledger(program: Path, drill: Path) -> None:
    done = python(program, "verify.py", drill, drill / "genesis.json")

    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("valid: ")


def test_a_ledger_is_invalid_with_the_keys_of_another_cluster(drill: Path) -> None:
    result = api.verify_ledger(drill, trust=drill.parent / "run/genesis.json")

    assert not result
    assert result.failure


def test_a_valid_certificate_does_not_pass_as_a_ledger(drill: Path, tmp_path: Path) -> None:
    with closing(IncidentHistory(drill / "ledger.sqlite")) as history:
        certificate = history.postmortem(history.all()[0].key).certificates[0].certificate
    (tmp_path / "certificate.json").write_text(certificate_file(certificate))

    result = api.verify_ledger(tmp_path / "certificate.json", trust=drill / "genesis.json")

    assert "not a ledger" in str(result.failure)


@pytest.mark.parametrize("call", [api.read_incidents, api.verify_ledger, api.follow_stream])
def test_a_missing_path_raises_an_error_that_names_it(call, tmp_path: Path) -> None:
    with pytest.raises(api.IncidentCommanderError, match="nowhere"):
        next(iter(call(tmp_path / "nowhere")))


async def reject(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, False, "no commands")


def hub_for(paths: DataPaths) -> Hub:
    paths.secrets.mkdir(parents=True)
    paths.engine.mkdir()
    hub = Hub(token=load_or_create_token(paths.stream_token), epoch=1, on_command=reject)
    hub.publish(ScreenState(at_ms=1_000))
    return hub


async def test_the_follow_example_ends_when_an_incident_closes(program: Path) -> None:
    paths = DataPaths(program / "data")
    async with hub_for(paths).serving() as hub:
        paths.stream_address.write_text(hub.address)
        example = asyncio.create_task(asyncio.to_thread(python, program, "follow.py", paths.root))
        while not example.done():
            hub.publish_events([LaneEvent(Lane.TIMELINE, "shop/checkout#1", timeline=CLOSED)])
            await asyncio.wait([example], timeout=0.1)

    assert example.result().stdout == "shop/checkout#1 closed all is well\n"


async def test_a_service_in_the_state_has_its_orchestrator_under_both_keys(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "data")
    service = ServiceRow("db", Health.OK, "v1", 7, 1.0, 0.0, 2.0, managed_by="systemd")
    async with hub_for(paths).serving() as hub:
        hub.publish(ScreenState(at_ms=2_000, services={"db": service}))
        paths.stream_address.write_text(hub.address)
        with closing(api.follow_stream(paths.root)) as events:
            states = (it.state for it in events if isinstance(it, api.StateUpdate))
            state = await asyncio.to_thread(next, (it for it in states if it["services"]))

    assert state["services"]["db"]["managed_by"] == "systemd"


async def test_the_stream_reconnects_and_closing_it_ends_the_connection(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "data")
    async with hub_for(paths).serving() as hub:
        with closing(api.follow_stream(paths.root)) as events:

            async def receive(kind: type):
                return await asyncio.to_thread(next, (it for it in events if isinstance(it, kind)))

            assert (await receive(api.Disconnected)).reason
            paths.stream_address.write_text(hub.address)
            assert (await receive(api.StateUpdate)).state["at_ms"] == 1_000
            hub.publish_events([LaneEvent(Lane.TIMELINE, timeline=CLOSED)])
            event = await receive(api.TimelineEvent)

        assert (event.incident, event.outcome) == (None, "recovered")
        assert event.at == datetime.fromtimestamp(1.5, UTC)
        await until(lambda: hub.connections == 0)


async def test_the_notifier_delivers_to_the_channel_example(program: Path) -> None:
    message = NotificationMessage("n-1", "shop", NotificationStage.PEOPLE, "payments is down")
    notification = Notification(DeliveryAction.OPEN, message, "delivery-1")
    script = (sys.executable, str(program / Path(SETTINGS["notify"]["command"][1]).name))

    await CommandChannel((*script, str(program / "log")), SystemClock()).send(notification)

    assert (program / "log").read_text() == "delivery-1 incident.opened payments is down\n"
    with pytest.raises(DeliveryError):
        await CommandChannel((*script, str(program)), SystemClock()).send(notification)


@pytest.mark.parametrize("text", [b"", b"[]", b'{"data": {}}', b"\xff"])
def test_a_channel_rejects_other_input(text: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text)))

    with pytest.raises(api.IncidentCommanderError, match="not a notification"):
        api.run_channel(None)


async def test_the_actuator_controls_a_service_through_the_executor_example(
    program: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The owner and the mode of the interpreter's file depend on the test machine.
    monkeypatch.setattr(user_commands, "safety_error", lambda _: None)
    script = [sys.executable, str(program / "executor.py")]
    table = SETTINGS["resources"]["legacy"]
    commands = {name: script + table[name][2:] for name in ("status", "restart", "roll_back")}
    limits = {"within_s": {"status": 60}}
    binding = msgspec.convert(table | commands | limits, CommandBinding)
    assert not (await command_read.read_state(binding)).alive

    assert await user_commands.change(binding.restart, 60, lambda _: None) == 0
    assert (program / "restart-requested").exists()

    roll_back = [word.format(release="1.4.1") for word in binding.roll_back]
    assert await user_commands.change(roll_back, 60, lambda _: None) == 0
    (program / "pid").write_text(str(os.getpid()))
    state = await command_read.read_state(binding)
    assert (state.alive, state.pid, state.release) == (True, os.getpid(), "1.4.1")

    (program / "pid").write_text("not a number")
    with pytest.raises(StateUnavailableError):
        await command_read.read_state(binding)


class ExitingExecutor:
    def status(self) -> api.ServiceStatus:
        sys.exit("the control socket is missing")


@pytest.mark.parametrize("argument", ["status", "misspelt"])
def test_a_failed_executor_does_not_report_a_stopped_service(argument: str) -> None:
    with pytest.raises(SystemExit) as ended:
        api.run_executor(ExitingExecutor(), [argument])

    assert ended.value.code == 4
