"""The names that CloudFormation generates stay readable."""

import pytest

from engine.core.redaction import MASK, redact_example
from engine.server.account_inspection import service_names


@pytest.mark.parametrize(
    "name", ["Api-Worker11F36D0F-Xq81LmZp0aRt", "WebShopTaskDef1A2B3C4D", "Web-Store-1K2J3H4G5F6DQ"]
)
def test_a_generated_name_is_no_secret_unless_it_is_labelled_as_one(name):
    assert name in redact_example(f"/aws/lambda/{name} has failed")
    assert name not in redact_example(f"password={name}")


def test_a_key_in_the_form_of_such_a_name_is_masked():
    assert redact_example("kQz7-Jx9vBq2Wf11F36D0F-Xq81LmZp0aRt") == MASK
    assert MASK in redact_example("ProductionAccess-90817263544536271809AB12CD34EF56")


def test_a_services_name_has_only_the_words(account):
    account.copies = ["-Resize11F36D0F-Xq81LmZp0aRt", "-Api-Notifications"]
    assert {"thumbs-resize", "thumbs-api-notifications"} <= {
        *service_names(account.survey()).values()
    }
