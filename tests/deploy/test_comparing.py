"""Template comparison, which produces a plan with read-only permissions."""

from typing import Any

from infra.deploy.plan import PlannedResourceChange
from infra.deploy.template_diff import changes_between

TABLE = "AWS::DynamoDB::Table"


def template(**resources: dict[str, Any]) -> dict[str, Any]:
    return {"Resources": resources}


def test_additions_removals_and_modifications_are_found() -> None:
    old = template(
        Gone={"Type": TABLE, "DeletionPolicy": "Retain"},
        Kept={"Type": TABLE, "Properties": {"TableName": "a", "Tags": []}},
    )
    new = template(
        Kept={"Type": TABLE, "Properties": {"TableName": "b", "Tags": []}}, Made={"Type": TABLE}
    )

    assert changes_between(old, new) == (
        PlannedResourceChange("Gone", TABLE, "Remove", policy="Retain"),
        PlannedResourceChange("Kept", TABLE, "Modify", "Conditional", properties=("TableName",)),
        PlannedResourceChange("Made", TABLE, "Add"),
    )


def test_metadata_and_key_order_are_not_changes() -> None:
    old = template(Table={"Type": TABLE, "Metadata": {"a": 1}, "DependsOn": ["Key"]})

    assert changes_between(old, template(Table={"Type": TABLE})) == ()


def test_another_type_under_the_same_name_is_a_replacement() -> None:
    [change] = changes_between(
        template(It={"Type": TABLE}), template(It={"Type": "AWS::S3::Bucket"})
    )

    assert (change.action, change.replacement) == ("Modify", "True")
