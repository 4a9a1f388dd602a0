"""Listing the commits between two releases, which is the only use of git."""

import asyncio
import subprocess
from datetime import UTC
from pathlib import Path

import pytest

from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.types import ChangeInitiator, ServiceChangeKind, ServiceChangeObserved
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import CommitRange
from engine.reports.incidents.git_changes import (
    MAX_LISTED_COMMITS,
    MAX_SUBJECT_LENGTH,
    commits_between,
    repository_error,
)
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.situation import open_problems
from engine.server.views.commit_lookup import CommitLookup
from tests.cluster_harness import AGENTS, CHECKOUT, PAYMENTS, ClusterHarness
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, write_ledger
from tests.until import until


class Checkout:
    """A user's git repository."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir()
        self.git("init", "-q")

    def git(self, *words: str) -> str:
        own = ("-c", "user.name=ana", "-c", "user.email=ana@example.com")
        command = ["git", "-C", str(self.directory), *own, *words]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()

    def commit(self, text: str, tag: str = "") -> str:
        self.git("commit", "-q", "--allow-empty", "--no-gpg-sign", "-m", text)
        if tag:
            self.git("tag", tag)
        return self.git("rev-parse", "--short=12", "HEAD")


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path / "shop")


def commit_range(checkout: Checkout, old: str, new: str) -> CommitRange:
    return commits_between(checkout.directory, "payments", old, new)


@pytest.mark.parametrize("form", ["{}", "v{}", "payments-{}", "payments/v{}"])
def test_a_release_is_found_by_its_tag(checkout: Checkout, form: str) -> None:
    checkout.commit("Begin", form.format("1.0"))
    checkout.commit("Use less memory")
    checkout.commit("Ask the bank twice", form.format("1.1"))

    found = commit_range(checkout, "1.0", "registry.example.com:5000/shop/payments:1.1")

    assert found.count == 2
    assert [it.partition(" ")[2] for it in found.newest] == [
        "Ask the bank twice",
        "Use less memory",
    ]


def test_a_release_is_found_by_the_commit_that_it_names(checkout: Checkout) -> None:
    old, new = checkout.commit("Begin"), checkout.commit("Go on")

    assert commit_range(checkout, f"1.0-3-g{old}", f"sha-{new}").count == 1
    back = commit_range(checkout, new, old)
    assert (back.count, back.is_back) == (1, True)


@pytest.mark.parametrize(
    "release", ["2.0", "master", "HEAD", "--all", "1.0..1.1", "", "1.0 x\n1.0", "@{u}"]
)
def test_a_release_unknown_to_git_is_reported(checkout: Checkout, release: str) -> None:
    checkout.git("checkout", "-q", "-B", "master")
    checkout.commit("Begin", "1.0")
    checkout.commit("Go on", "1.1")

    found = commit_range(checkout, "1.0", release)

    assert found.why_not.startswith("git has no commit or tag for")
    assert not found.newest


def test_the_commit_list_is_bounded_and_printable(checkout: Checkout) -> None:
    checkout.commit("Begin", "1.0")
    for _ in range(MAX_LISTED_COMMITS + 2):
        checkout.commit(f"\x1b[31m<b>{'long ' * 1_000}")
    checkout.git("tag", "1.1")

    found = commit_range(checkout, "1.0", "1.1")

    assert (found.count, len(found.newest)) == (MAX_LISTED_COMMITS + 2, MAX_LISTED_COMMITS)
    assert all(it.isprintable() and len(it) < MAX_SUBJECT_LENGTH + 20 for it in found.newest)


def test_nothing_that_a_checkout_configures_is_run(checkout: Checkout, tmp_path: Path) -> None:
    ran, program = tmp_path / "ran", tmp_path / "program"
    program.write_text(f"#!/bin/sh\ntouch {ran}\n")
    program.chmod(0o700)
    checkout.commit("Begin", "1.0")
    checkout.commit("Go on", "1.1")
    for key in ("core.pager", "core.fsmonitor", "gpg.program", "core.sshCommand", "alias.rev-list"):
        checkout.git("config", key, str(program))
    checkout.git("config", "log.showSignature", "true")
    # As in a partial clone, git would fetch any missing object.
    checkout.git("config", "remote.origin.url", f"ext::{program}")
    checkout.git("config", "remote.origin.promisor", "true")
    checkout.git("config", "protocol.ext.allow", "always")
    checkout.git("config", "extensions.partialClone", "origin")

    assert commit_range(checkout, "1.0", "1.1").count == 1
    commit_range(checkout, "1.0", "f" * 40)

    assert not ran.exists()


def test_a_directory_that_is_not_a_repository_gives_one_clear_line(tmp_path: Path) -> None:
    assert "not a git repository" in repository_error(tmp_path)
    assert "No such file" in commits_between(tmp_path / "gone", "payments", "1", "2").why_not


async def test_the_incident_summary_lists_the_commits_of_a_release_everywhere(
    checkout: Checkout, tmp_path: Path
) -> None:
    checkout.commit("Begin", "1.0")
    checkout.commit("Ask the bank twice", "1.1")
    harness, impact_tracker, naming = (
        ClusterHarness(),
        ImpactTracker(),
        CommitLookup(checkout.directory),
    )
    released = ServiceChangeObserved(
        PAYMENTS, ServiceChangeKind.RELEASED, ChangeInitiator.DEPLOYMENT, BEGAN_MS - 1, "1.0", "1.1"
    )
    harness.submit_from_all(AGENTS[:2], released)
    harness.open()

    def message() -> str:
        ((problem,), _) = open_problems(
            harness.state_machine, None, {CHECKOUT: BEGAN_MS}, impact_tracker=impact_tracker
        )
        impact_tracker.commits = naming.of(impact_tracker.last_summaries.values())
        return next(it.words for it in problem.facts if it.label == "Recent changes")

    assert "commit" not in message()
    task = asyncio.create_task(naming.run())
    await until(lambda: "with 1 commit: “" in message())
    task.cancel()
    assert "Ask the bank twice”" in message()

    ledger = write_ledger(harness, tmp_path)
    state_history = StateHistory(ledger.with_name(STATE_HISTORY_FILE_NAME))
    state_history.keep_beside(impact_tracker.beside)
    state_history.close()
    past = IncidentHistory(ledger, tmp_path / "cache")
    assert "Ask the bank twice”" in render_postmortem(
        past.postmortem(CHECKOUT), DocumentFormat.TEXT, UTC
    )
    past.close()
