"""The outages of sites on one backend are told apart by what their probes showed."""

import pytest

from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.sites.history import ProbeHistory, ProbeResult
from engine.observe.checks.sites.outages import separated


def probed(*results):
    history = ProbeHistory()
    for at_s, status in results:
        result = ProbeResult("", is_failure=status >= 500, is_complete=status < 400, status=status)
        history.add(result, at_s * 1_000, is_certain=False, is_proof=True)
    return history


def failing(served_s, status=500):
    return probed((served_s, 200), (served_s + 5, status), (served_s + 11, status))


def outages(service="php", **histories):
    failures = [
        (
            CheckFinding(
                check="site.down",
                severity=FindingSeverity.CRITICAL,
                object=CheckedObject("site", name),
                summary="",
                service="php" if name == "a" else service,
                value=it.result.status,
                site=name,
            ),
            it,
        )
        for name, it in histories.items()
    ]
    return {it.site: it.outage_of for it in separated(failures)}


@pytest.mark.parametrize(
    ("later", "service", "expected"),
    [
        (failing(101), "php", ""),
        (failing(130), "php", "b"),
        (failing(130, 502), "php", ""),
        (failing(130), "node", ""),
    ],
)
def test_only_a_site_that_outlasted_the_first_outage_and_still_responds_is_separate(
    later, service, expected
):
    assert outages(service, a=failing(100), b=later) == {"a": "", "b": expected}


def test_sites_that_fail_together_later_share_an_outage_until_they_recover():
    a, b, c = failing(100), failing(130), failing(131)
    assert outages(a=a, b=b, c=c) == {"a": "", "b": "b", "c": "b"}
    assert outages(c=c) == {"c": "b"}

    for at_s, status in ((150, 200), (152, 200), (160, 500), (166, 500)):
        result = ProbeResult("", is_failure=status > 200, is_complete=status == 200, status=status)
        c.add(result, at_s * 1_000, is_certain=False, is_proof=True)
    assert outages(c=c) == {"c": ""}
