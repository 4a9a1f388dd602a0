"""The ``change`` commands against an engine's socket and change log."""

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

import main
from engine.cli.common import change_client, component
from engine.core.types import (
    AutomationFrozen,
    ChangeDeclared,
    ChangeKind,
    ChangeVerdict,
    RevertRequested,
)
from engine.observe.changes.model import JudgedChange
from engine.observe.changes.observer import ChangeOwner
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.stream.remote_queries import remote_query_error
from tests.cluster_harness import OTHER_OPERATOR
from tests.example_changes import DIFF, HEALTHY, INCONCLUSIVE, UNHEALTHY, entry, store
from tests.unit.server.change_engine import ChangeEngine

AT_ONCE = ("--wait", "0s", "--timeout", "0s")


class Shop(ChangeEngine):
    capsys: pytest.CaptureFixture[str]

    async def change(self, *words: str) -> tuple[int, str]:
        """Run a ``change`` command, and return its exit code and all of its output."""
        arguments = ["change", *words, "--data-dir", str(self.paths.root)]
        code = await asyncio.to_thread(main.main, arguments)
        out, err = self.capsys.readouterr()
        return code, out if "--json" in words else out + err

    def deploy(self, verdict: ChangeVerdict | None, **more: object) -> JudgedChange:
        at_ms = self.clock.unix_ms() - 30_000 + len(self.reports.by_id)
        found = entry("payments", at_ms, verdict, **{"loaded_ms": at_ms, **more})  # type: ignore[arg-type]
        self.observe(found)
        return found


@pytest.fixture
async def shop(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Shop]:
    found = Shop(tmp_path)
    found.capsys = capsys
    monkeypatch.setattr(component, "find_instance", lambda _: found.paths)
    monkeypatch.setattr(change_client, "RETRY_GRACE_S", 0)
    async with serve_freeze_socket(found.paths.swarm_socket, found.requests.answer):
        yield found
    found.intake.close()


@pytest.mark.parametrize(
    ("verdict", "code"), [(HEALTHY, 0), (UNHEALTHY, 3), (INCONCLUSIVE, 4), (None, 4)]
)
async def test_verify_returns_the_verdict_as_its_exit_code(
    shop: Shop, verdict: ChangeVerdict | None, code: int
) -> None:
    shop.deploy(verdict)
    found, text = await shop.change("verify", "payments", "--since", "1m", "--json", *AT_ONCE)

    assert (found, json.loads(text)["verdict"]) == (code, verdict or "pending")
    assert not shop.submitted


async def test_verify_explains_why_it_found_no_change(shop: Shop) -> None:
    old = shop.deploy(HEALTHY).change.short_id
    code, text = await shop.change("verify", "payments", *AT_ONCE)

    assert code == 5
    assert f"add --change {old}" in text
    assert (await shop.change("verify", "payments", "--change", old))[0] == 0
    assert "cannot be seen" in (await shop.change("verify", "orders", *AT_ONCE))[1]


async def test_verify_rejects_an_unknown_service_and_another_services_change(shop: Shop) -> None:
    healthy = shop.deploy(HEALTHY).change.short_id

    assert (await shop.change("verify", "paymnets"))[0] == 1
    assert (await shop.change("verify", "orders", "--change", healthy))[0] == 1


async def test_a_rollback_is_requested_and_awaited_and_the_pipeline_still_fails(shop: Shop) -> None:
    bad = shop.deploy(UNHEALTHY)
    shop.after_submission = lambda: store(shop.paths.change_log, replace(bad, reverted_ms=1))
    code, text = await shop.change("verify", "payments", "--rollback", "--wait", "0s")
    ((request,),) = (it.operations for it in shop.submitted)

    assert isinstance(request, RevertRequested)
    assert (code, request.change) == (3, bad.change.id)
    assert f"Change {bad.change.short_id} is undone." in text


async def test_an_inconclusive_change_is_not_rolled_back(shop: Shop) -> None:
    shop.deploy(INCONCLUSIVE)

    assert (await shop.change("verify", "payments", "--rollback", *AT_ONCE))[0] == 4
    assert not shop.submitted


async def test_undo_names_what_blocks_it(shop: Shop) -> None:
    bad = shop.deploy(UNHEALTHY)
    shop.harness.submit(OTHER_OPERATOR, AutomationFrozen(shop.harness.command()))
    code, text = await shop.change("undo", bad.change.short_id)

    assert code == 4
    assert "unfreeze" in text


@pytest.mark.parametrize("verdict", [HEALTHY, None])
async def test_a_person_may_undo_a_change_whatever_its_verdict(
    shop: Shop, verdict: ChangeVerdict | None
) -> None:
    change = shop.deploy(verdict)
    shop.after_submission = lambda: store(shop.paths.change_log, replace(change, reverted_ms=1))
    code, _ = await shop.change("undo", change.change.short_id)

    assert (code, len(shop.submitted)) == (0, 1)


async def test_no_undo_is_requested_that_the_agents_would_ignore(shop: Shop) -> None:
    older, _, unloaded = (
        shop.deploy(UNHEALTHY),
        shop.deploy(HEALTHY),
        shop.deploy(INCONCLUSIVE, loaded_ms=0),
    )
    for change, why in ((older, "A newer change"), (unloaded, "has not loaded")):
        code, text = await shop.change("undo", change.change.short_id, "--timeout", "0s")

        assert (code, shop.submitted) == (4, [])
        assert why in text


async def test_undo_of_a_package_only_prints_the_command(shop: Shop) -> None:
    package = shop.deploy(UNHEALTHY, kind=ChangeKind.PACKAGE, undo_command="apt-get install a=1")
    code, text = await shop.change("undo", package.change.short_id)

    assert (code, shop.submitted) == (4, [])
    assert "Run: apt-get install a=1" in text


async def test_a_recorded_change_is_signed_and_only_the_log_has_its_description(shop: Shop) -> None:
    words = ("payments", "new-checkout", "--description", "on for half", "--author", "ana")
    code, _ = await shop.change("record", *words)
    ((record,),) = (it.operations for it in shop.submitted)
    (listed,) = json.loads((await shop.change("list", "--kind", "flag", "--json"))[1])

    assert isinstance(record, ChangeDeclared)
    assert (code, record.name) == (0, "new-checkout")
    assert listed["summary"] == "new-checkout: on for half"
    assert listed["author"].startswith("ana via ")


async def test_a_name_with_a_secret_does_not_reach_the_ledger(shop: Shop) -> None:
    assert (await shop.change("record", "payments", "password=hunter2hunter2"))[0] == 2
    assert not shop.submitted


async def test_list_filters_and_show_prints_the_diff_without_control_characters(shop: Shop) -> None:
    bad = shop.deploy(UNHEALTHY, diff=DIFF + "+\x1b[2J\n")
    shop.observe(entry("orders", shop.clock.unix_ms() - 7_200_000, HEALTHY))

    async def services(*words: str) -> list[str]:
        return [
            it["service"] for it in json.loads((await shop.change("list", *words, "--json"))[1])
        ]

    assert await services() == ["payments", "orders"]
    assert await services("--verdict", "healthy") == await services("--until", "1h") == ["orders"]
    assert await services("--since", "1h") == await services("--limit", "1") == ["payments"]
    _, text = await shop.change("show", bad.change.short_id)
    assert "\n-workers 8;\n" in text
    assert "60 % after" in text
    assert "\x1b" not in text
    assert text.endswith(f"change undo {bad.change.short_id}\n")
    assert (await shop.change("show", "0000000000"))[0] == 2


def test_a_remote_user_can_read_changes_but_write_no_file() -> None:
    assert not remote_query_error(("change", "list", "--verdict", "healthy", "--json=-"))
    assert not remote_query_error(("change", "show", "3fa1", "--json"))
    assert remote_query_error(("change", "list", "--json", "out.json"))


async def test_undo_under_argo_cd_prepares_the_revert_and_asks_no_agent(
    shop: Shop, tmp_path: Path
) -> None:
    owner = ChangeOwner(
        tool="argo-cd", name="store", repository="https://git.test/a/b", revision="ab" * 20
    )
    bad = shop.deploy(UNHEALTHY, owner=owner)
    (tmp_path / "token").write_text("")
    code, text = await shop.change(
        "undo", bad.change.short_id, "--token-file", str(tmp_path / "token")
    )

    assert (code, shop.submitted) == (1, [])
    assert "the revert was not prepared" in text
