import subprocess

import pytest

from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.tags import releases_in
from engine.reports.incidents.git_changes import tags_in

NAMES = ServiceNames(("orders", "payments"))


@pytest.mark.parametrize(
    ("tag", "repository", "service"),
    [
        ("payments-v1.2", "shop", "payments"),
        ("payments/1.2", "orders", "payments"),
        ("payments@1.2.0", "shop", "payments"),
        ("v1.2", "orders", "orders"),
        ("v1.2", "shop", ""),
        ("release-1.2", "shop", ""),
    ],
)
def test_a_tag_is_a_release_of_the_service_that_it_or_its_repository_names(
    tag, repository, service
):
    (release,) = releases_in([(1.0, tag, "")], repository, NAMES)
    assert (release.service, release.ref) == (service, tag)


def test_tags_have_the_time_at_which_they_were_made(tmp_path):
    def git(*words):
        when = {"GIT_COMMITTER_DATE": "1777645980 +0000", "GIT_AUTHOR_DATE": "1700000000 +0000"}
        who = ("-c", "user.name=a", "-c", "user.email=a@example.com")
        subprocess.run(
            ["git", "-C", tmp_path, *who, *words], check=True, env=when, capture_output=True
        )

    git("init")
    git("commit", "--allow-empty", "--message", "first")
    git("tag", "v1")
    git("tag", "--annotate", "v2", "--message", "Faster")
    assert sorted(tags_in(tmp_path)) == [
        (1777645980.0, "v1", "first"),
        (1777645980.0, "v2", "Faster"),
    ]
