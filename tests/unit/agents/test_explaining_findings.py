from msgspec.structs import replace

from tests.unit.agents.checked_site import CHECKS, DNS, ERRORS, WEB, Site


def test_a_finding_that_only_explains_opens_no_incident_but_names_the_cause_of_one():
    site = Site(checks={**CHECKS, DNS.id: replace(DNS, opens_incident=False)})
    site.find(DNS, WEB)
    site.run(30)
    assert not site.incidents

    site.fail_users()
    site.failing_per_s = 5
    site.find(ERRORS, WEB, limit=9)
    site.run(30)
    assert site.cause.finding.check == DNS.id
