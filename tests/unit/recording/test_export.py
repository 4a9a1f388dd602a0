"""``incident export-recording`` and ``lab replay``, on a stored ledger with a journal."""

import hashlib
import lzma
import os
import re
import shutil
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from engine.agents.recording import journal
from engine.agents.recording.file import read_recording
from engine.agents.recording.redaction import has_same_plans, redacted, with_edited_texts
from engine.core.aws.bindings import SsmDocument
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import PlanProposed, RunCommand
from engine.integrations.command.binding import CommandBinding
from engine.observe.telemetry.records import LogRecord
from engine.reports.incidents.replay import read_stamped
from lab.replay.player import replay
from main import main

STORED = Path(__file__).parents[3] / "assets" / "incidents" / "kill-payments"
LINE = "login of ann@example.com from 93.184.216.34 via 10.0.0.7 failed at /s?q=rose: password=Hunter2-Hunter2"


@pytest.fixture
def instance(tmp_path):
    paths = DataPaths(tmp_path / "data")
    paths.engine_ledger.parent.mkdir(parents=True)
    shutil.copy(STORED / "ledger.sqlite", paths.engine_ledger)
    for name in ("policy.toml", "fleet.toml"):
        shutil.copy(STORED / name, tmp_path / "data")
    return paths


@pytest.fixture
def journaled(instance, monkeypatch):
    monkeypatch.setattr(journal, "free_bytes", lambda _: 1 << 40)
    genesis, entries = read_stamped(instance.engine_ledger)
    home = instance.agent(genesis.agents[0].id)
    home.mkdir(parents=True)
    inputs = journal.InputJournal(home / journal.DIRECTORY, "all")
    for at_ms in range(entries[0][2], entries[-1][2] + 20_000, 1_000):
        inputs.add(
            at_ms, LogRecord(at_ms / 1_000, "payments", "error", LINE, stack="at secret.py:1")
        )
        inputs.flush(at_ms, [])
    return instance


def export(paths, out):
    return main(
        ["incident", "export-recording", "--data-dir", str(paths.private), "--out", str(out)]
    )


def test_an_export_is_private_redacted_and_can_be_replayed(journaled, tmp_path, capsys):
    out = tmp_path / "incident.json.xz"
    assert export(journaled, out) == 0
    text = lzma.decompress(out.read_bytes()).decode()
    assert not [
        it for it in ("ann@", "93.184.216.34", "Hunter2", "secret.py", "rose") if it in text
    ]
    assert "from <ip> via <ip>" in text
    assert out.stat().st_mode & 0o077 == 0
    assert "as 1 of 5 agents saw it" in capsys.readouterr().out
    assert main(["lab", "replay", str(out)]) == 0
    assert re.search(
        r"recorded run: incident at 9\d s, cause payments crash", capsys.readouterr().out
    )


def test_an_incident_without_stored_telemetry_is_refused(instance, tmp_path, capsys):
    assert export(instance, tmp_path / "incident.json.xz") == 1
    assert "has stored the telemetry" in capsys.readouterr().err
    assert not (tmp_path / "incident.json.xz").exists()


def test_an_unpacked_recording_reads_like_the_packed_one(journaled, tmp_path):
    export(journaled, packed := tmp_path / "incident.json.xz")
    (unpacked := tmp_path / "incident.json").write_bytes(lzma.decompress(packed.read_bytes()))
    assert read_recording(unpacked) == read_recording(packed)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "not a complete recording"),
        (b"plain text", "not a complete recording"),
        (
            lzma.compress(b'{"recording_format": 1, "release": "1"}')[:-30],
            "not a complete recording",
        ),
        (lzma.compress(b'{"recording_format": 2}'), "use a newer release"),
    ],
)
def test_a_bad_file_gets_one_clear_error(tmp_path, content, message):
    (path := tmp_path / "bad.json.xz").write_bytes(content)
    with pytest.raises(Malformed, match=message):
        read_recording(path)


@pytest.fixture
def exported(journaled, tmp_path):
    assert export(journaled, tmp_path / "incident.json.xz") == 0
    return read_recording(tmp_path / "incident.json.xz")


def test_the_arguments_of_commands_and_mapped_addresses_are_removed(exported):
    binding = CommandBinding(
        status=("/bin/redis-cli", "-a", "S3cretPw99"),
        restart=("/bin/restart", "::ffff:8.8.8.8"),
        roll_back=("/bin/deploy", "--token", "abc", "--to={release}"),
    )
    found = redacted(replace(exported, resources={"payments": binding}, release="::ffff:8.8.8.8"))
    assert found.resources["payments"] == replace(
        binding,
        status=("/bin/redis-cli",),
        restart=("/bin/restart",),
        roll_back=("/bin/deploy", "{release}"),
    )
    assert found.release.startswith("::ffff:11.0.")


def test_the_free_text_of_a_log_is_replaced(exported):
    record = LogRecord(1.0, "payments", "error", "LookupError: payments has no customer Jane Doe")
    (first, *_), value = exported.inputs, msgspec.Raw(msgspec.json.encode(record))

    (found,) = redacted(replace(exported, inputs=(replace(first, value=value),))).inputs

    assert re.search(rb"LookupError: payments has no \w+ Xq\w+ Xq\w+", bytes(found.value))


def test_a_name_in_a_route_has_one_stand_in(exported):
    routes = ("GET /customers/okonkwo", "GET /customers/lindqvist", "GET /customers/:id")
    report = [{"route": it, "summary": f"Requests for {it} fail."} for it in routes]
    (first, *_), value = exported.inputs, msgspec.Raw(msgspec.json.encode(report))

    (found,) = redacted(replace(exported, inputs=(replace(first, value=value),))).inputs

    shown = msgspec.json.decode(found.value)
    assert not re.search(rb"okonkwo|lindqvist", bytes(found.value))
    assert (len({it["route"] for it in shown}), shown[2]) == (3, report[2])
    assert all(it["route"] in it["summary"] for it in shown)


def test_a_plan_with_a_users_command_survives_the_redaction(exported):
    action = RunCommand("payments", "clear", hashlib.sha256(b"settings").digest()[:16])
    entry, submission, proposal = next(
        (entry, submission, it)
        for entry in exported.ledger
        for submission in entry.submissions
        for it in submission.operations
        if isinstance(it, PlanProposed)
    )
    proposal = replace(proposal, plan=replace(proposal.plan, actions=(action,)))
    entry = replace(entry, submissions=(replace(submission, operations=(proposal,)),))

    [found] = redacted(replace(exported, ledger=(entry,))).ledger

    assert found.submissions[0].operations[0].plan.actions == (action,)


def test_a_replay_refuses_an_edited_time_or_entry_number(exported):
    endless = (*exported.ledger, replace(exported.ledger[-1], number=10**12))
    for changes in ({"start_ms": exported.start_ms * 10}, {"ledger": endless}):
        with pytest.raises(Malformed):
            replay(replace(exported, **changes))


def test_ssm_parameters_and_the_login_in_an_access_log_are_removed(exported):
    binding = SsmDocument("restart", "i-0123456789abcdef0", {"key": ["Hunter2"]})
    line = '10.0.0.7 - Hunter2 [28/Dec/2026] "GET /"'
    found = redacted(replace(exported, resources={"payments": binding}, release=line))
    assert found.resources["payments"] == replace(binding, parameters={})
    assert found.release == line.replace("Hunter2", "<value>")


def test_an_edited_plan_is_noticed(exported):
    renamed = with_edited_texts(exported, lambda _, text: text.replace("payments", "billing"))
    assert has_same_plans(exported, redacted(exported))
    assert not has_same_plans(exported, renamed)


@pytest.mark.parametrize("is_link", [True, False])
def test_a_link_or_a_pipe_in_a_journal_is_refused(journaled, tmp_path, is_link):
    (path,) = journaled.private.rglob("*.journal")
    moved = path.rename(tmp_path / "elsewhere")
    if is_link:
        path.symlink_to(moved)
    else:
        os.mkfifo(path)
    assert export(journaled, tmp_path / "incident.json.xz") == 1


def test_a_report_fails_until_its_declared_answer_is_given_or_accepted(journaled, tmp_path, capsys):
    export(journaled, out := tmp_path / "report.json.xz")
    (tmp_path / "report.toml").write_text('services = ["redis"]\ncauses = ["disk-full"]\n')
    assert main(["lab", "replay", str(out)]) == 1
    assert "is not the declared one" in capsys.readouterr().out
    assert main(["lab", "replay", str(out), "--accept"]) == 0
    assert main(["lab", "replay", str(out)]) == 0


@pytest.mark.parametrize(
    "line",
    [
        '10.0.0.1 - Hunter2 10/Oct/2026:10:00:00 +0000 "GET /index.php" 500',
        "app - ERROR - PermissionError: [Errno 13] Permission denied",
    ],
)
def test_a_login_of_php_fpm_is_removed_but_the_name_of_an_exception_is_not(exported, line):
    assert redacted(replace(exported, release=line)).release == line.replace("Hunter2", "<value>")
