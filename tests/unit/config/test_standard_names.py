"""Settings under their standard names and under their old names."""

import re
from pathlib import Path

import pytest

from engine.cli.admin import rewrite_names
from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.settings import examine_settings
from engine.config.discovery.settings_text import services_text
from engine.config.loader import binding_digests, read_policy, read_settings
from engine.config.services import read_fleet
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.integrations.docker.binding import Compose
from engine.llm.settings import read_llm_config
from engine.migrations.settings import read_aliased_toml
from engine.migrations.settings_text import with_current_names
from engine.observe.platforms.discovered import DiscoveredService
from engine.outputs.notify.settings import read_notify_config
from engine.server.agent.agent_replacement import MAIN

SETTINGS = """\
name = "shop"
[<objective slo>]
latency_ms = 700
[<doors ingest>]
port = 4400
[<promise probe>]
url = "http://127.0.0.1:8080/"
[<tell notify>]
<quiet quiet_hours> = "22:00-07:00"
<zone timezone> = "UTC"
page = ["pagerduty", { <by channel> = "mail", to = "a@example.com" }]
[<models llm>]
bedrock = true
<strong fallback_model> = "big"
<within_s timeout_s> = 30
<most budget_usd> = { day = 2.0 }
[[service]]
name = "models"
resource = { type = "compose", project = "shop", service = "a", <most_replicas max_replicas> = 3 }
[[service.<dial parameter>]]
<knob name> = "admitted"
<read get> = ["/bin/echo", "100"]
<turn set> = ["/bin/echo", "{value}"]
values = [100, 50]
<within_s timeout_s> = 4
[[service]]
name = "orders"
[resources.orders]
type = "command"
status = ["/bin/true"]
restart = ["/bin/true"]
<within_s timeout_s> = { restart = 9 }
"""
FLEET = """\
name = "shop"
[<objective slo>]
subject = "customers"
availability_permille = 990
latency_ms = 700
hold_ms = 5000
[[service]]
name = "orders"
kind = "http"
release = "1"
"""
POLICY = "[<patience timeouts>]\nassess_ms = 700\n[<spans plan_ttl>]\nauto_ms = 900\n"
OLD, NEW = r"\1", r"\2"


def spelled(template: str, spelling: str) -> str:
    return re.sub(r"<(\w+) (\w+)>", spelling, template)


def written(directory: Path, template: str, spelling: str = NEW, name: str = "shop.toml") -> Path:
    file = directory / name
    file.write_text(spelled(template, spelling))
    return file


@pytest.mark.parametrize(
    ("read", "template"),
    [
        (read_settings, SETTINGS),
        (lambda file: binding_digests(read_settings(file)[0]), SETTINGS),
        (read_notify_config, SETTINGS),
        (read_llm_config, SETTINGS),
        (lambda file: read_fleet(file).digest, FLEET),
        (lambda file: read_fleet(file).digest, FLEET.replace("orders", "OrderService")),
        (lambda file: read_policy(file).digest, POLICY),
    ],
    ids=["settings", "bindings", "notify", "llm", "fleet", "fleet with own names", "policy"],
)
def test_both_spellings_give_the_same_result(read, template: str, tmp_path: Path) -> None:
    old = read(written(tmp_path, template, OLD))

    assert old
    assert read(written(tmp_path, template, NEW)) == old


@pytest.mark.parametrize(
    ("more", "named"),
    [
        ("[tell]", "tell and notify"),
        ("[resources.b]\nmost_replicas = 2", "b.most_replicas and service.resource.max_replicas"),
    ],
)
def test_both_spellings_in_one_file_are_an_error(more: str, named: str, tmp_path: Path) -> None:
    with pytest.raises(Malformed, match=named):
        read_settings(written(tmp_path, SETTINGS + more))


@pytest.mark.parametrize("spelling", [OLD, NEW], ids=["old", "new"])
@pytest.mark.parametrize(
    ("good", "bad", "named"),
    [
        ("4400", '"x"', "`$.<doors ingest>.port`"),
        ("700", "0", "`$.<objective slo>.latency_ms`"),
        ("2.0", '"x"', "`$.<models llm>.<most budget_usd>.day`"),
        ('"UTC"', '"zone"', "<zone timezone>: unknown time zone 'zone'"),
        ('"22:00-07:00"', '"x"', "<quiet quiet_hours>: 'x'"),
        ('<by channel> = "mail", ', "", "field `<by channel>` - at `$.<tell notify>.page[1]`"),
        ('url = "http://127.0.0.1:8080/"', 'query = "1"', "<promise probe>: a query needs"),
        ('"admitted"', '"x"', "resources.models: <dial parameter> 1: <knob name> 'x' is unknown"),
        ('"{value}"', '"x"', "<turn set> has no"),
        ('["/bin/echo", "100"]', '"echo 1"', "<read get> must be a list"),
        ("values =", "x =", "takes <knob name>, <read get>, <turn set>, values"),
        (
            '"compose", project = "shop", service',
            '"docker", container',
            "field '<most_replicas max_replicas>'",
        ),
        ("port = 4400", "zone = 1", "unknown field `zone`"),
    ],
)
def test_an_error_names_the_key_as_it_was_written(
    good: str, bad: str, named: str, spelling: str, tmp_path: Path
) -> None:
    with pytest.raises(Malformed, match=re.escape(spelled(named, spelling))):
        read_settings(written(tmp_path, SETTINGS.replace(good, bad), spelling))


@pytest.mark.parametrize(
    ("spelling", "hints"),
    [
        (OLD, ["rename objective to slo", "rename patience to timeouts, spans to plan_ttl"]),
        (NEW, []),
    ],
)
def test_doctor_lists_old_names_as_a_hint(spelling: str, hints: list[str], tmp_path: Path) -> None:
    written(tmp_path, FLEET, spelling, "fleet.toml")
    written(tmp_path, POLICY, spelling, "policy.toml")
    file = written(tmp_path, 'fleet = "fleet.toml"\npolicy = "policy.toml"')

    found = [it for it in examine_settings(file) if it.name == "setting names"]

    assert [(it.status, it.fix) for it in found] == [(DoctorStatus.OPTIONAL, it) for it in hints]


def test_old_names_are_rewritten_with_the_same_comments_and_order(tmp_path: Path) -> None:
    text = f"# Ours.\n{SETTINGS}".replace("port = 4400", "port = 4400  # doors")
    old, new = (written(tmp_path, text, it).read_text() for it in (OLD, NEW))

    assert old != new
    assert with_current_names(old, "settings") == new
    assert with_current_names(new, "settings") == new


def test_a_service_can_be_appended_to_a_rewritten_file(tmp_path: Path) -> None:
    file = written(tmp_path, SETTINGS, OLD)
    resource = {"type": "compose", "project": "shop", "service": "b", "most_replicas": 5}
    more = services_text([DiscoveredService(name="b", location="Compose", resource=resource)], [])

    file.write_text(with_current_names(file.read_text(), "settings") + more)

    assert "max_replicas = 5" in more
    assert read_settings(file)[0].resources["b"] == Compose("shop", "b", max_replicas=5)


def test_an_upgrade_rewrites_the_settings_and_the_units_of_this_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    paths, file = DataPaths(tmp_path / "data").make(), written(tmp_path, SETTINGS, OLD)
    paths.settings_origin.write_text(f"{file}\n")
    before = read_settings(file)
    ours, other = (tmp_path / f"incident-commander-{it}.service" for it in ("ours", "other"))
    line = 'ExecStart=/bin/python {} engine --run-dir "/a  b" --elsewhere actuator\n'
    ours.write_text(line.format(MAIN))
    other.write_text(line.format("/old/main.py"))
    reloads = []
    monkeypatch.setattr(rewrite_names, "SYSTEM", tmp_path)
    monkeypatch.setattr(rewrite_names.subprocess, "run", lambda argv, **_: reloads.append(argv))

    for _ in range(2):
        rewrite_names.rewrite_names(paths)

    assert read_settings(file) == before
    assert not read_aliased_toml(file, "settings").old_names
    assert ours.read_text().endswith(' serve engine --data-dir "/a  b" --external actuator\n')
    assert other.read_text() == line.format("/old/main.py")
    assert len(reloads) == 1
    assert (paths.upgrade_backups / "settings.toml").read_text() == spelled(SETTINGS, OLD)


def test_a_second_upgrade_keeps_the_first_original(tmp_path, monkeypatch):
    paths, file = DataPaths(tmp_path / "data").make(), tmp_path / "settings.toml"
    paths.settings_origin.write_text(f"{file}\n")
    monkeypatch.setattr(rewrite_names, "SYSTEM", tmp_path)
    texts = [f'[tell]\nzone = "{it}"\n[[service]]\nname = "a"\n' for it in ("UTC", "Asia/Tokyo")]

    for text in texts:
        file.write_text(text)
        rewrite_names.rewrite_names(paths)

    names = ("settings.toml", "settings-2.toml")
    assert [(paths.upgrade_backups / it).read_text() for it in names] == texts


@pytest.mark.parametrize("kind", ["link", "read-only", "dotted keys"])
def test_an_upgrade_leaves_settings_that_it_cannot_safely_rewrite(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    paths, file = DataPaths(tmp_path / "data").make(), written(tmp_path, SETTINGS, OLD)
    if kind == "link":
        file.symlink_to(file.rename(tmp_path / "target.toml"))
    elif kind == "read-only":
        file.chmod(0o444)
    else:
        file.write_text('tell.zone = "UTC"\ntell.quiet = "22:00-07:00"\n[[service]]\nname = "a"\n')
    paths.settings_origin.write_text(f"{file}\n")
    before = file.read_text(), file.lstat().st_mode
    monkeypatch.setattr(rewrite_names, "SYSTEM", tmp_path)

    rewrite_names.rewrite_names(paths)

    assert (file.read_text(), file.lstat().st_mode) == before
    assert f"{file} keeps its former names, which still work" in capsys.readouterr().out
