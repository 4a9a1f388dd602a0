"""CloudFormation handlers for Bedrock guardrails and knowledge bases.

The emulator stores and lists these resources, and its guardrails really match text. Responses are
canned; no LLM runs.
"""

from typing import Any

from lab.aws_emulator.ministack_hooks import Created, Handler, Properties, in_process_client

__all__ = ["HANDLERS"]


def _api(value: Any) -> Any:  # noqa: ANN401 - JSON of any shape
    """Convert CloudFormation property names to API names by lowercasing their first letter."""
    if isinstance(value, dict):
        return {key[:1].lower() + key[1:]: _api(inner) for key, inner in value.items()}
    return [_api(inner) for inner in value] if isinstance(value, list) else value


def _only(properties: Properties, *names: str) -> dict[str, Any]:
    return {
        name[:1].lower() + name[1:]: _api(properties[name]) for name in names if name in properties
    }


def _guardrail_wanted(properties: Properties) -> dict[str, Any]:
    wanted = _api({name: value for name, value in properties.items() if name != "Tags"})
    wanted["kmsKeyId"] = wanted.pop("kmsKeyArn", None)
    return {name: value for name, value in wanted.items() if value is not None}


def _create_guardrail(_logical_id: str, properties: Properties) -> Created:
    made = in_process_client("bedrock").create_guardrail(**_guardrail_wanted(properties))
    return made["guardrailArn"], {
        "GuardrailId": made["guardrailId"],
        "GuardrailArn": made["guardrailArn"],
        "Version": made["version"],
        "Status": "READY",
    }


def _update_guardrail(arn: str, properties: Properties) -> dict[str, Any]:
    made = in_process_client("bedrock").update_guardrail(
        guardrailIdentifier=arn, **_guardrail_wanted(properties)
    )
    return {"GuardrailId": made["guardrailId"], "GuardrailArn": arn, "Version": made["version"]}


def _delete_guardrail(arn: str, _properties: Properties) -> None:
    in_process_client("bedrock").delete_guardrail(guardrailIdentifier=arn)


def _create_version(_logical_id: str, properties: Properties) -> Created:
    identity = properties["GuardrailIdentifier"]
    made = in_process_client("bedrock").create_guardrail_version(guardrailIdentifier=identity)
    return f"{identity}|{made['version']}", {"GuardrailId": identity, "Version": made["version"]}


def _delete_version(_identity: str, _properties: Properties) -> None:
    """Do nothing, because the emulator would delete the whole guardrail, not just the version."""


def _create_knowledge(_logical_id: str, properties: Properties) -> Created:
    made = in_process_client("bedrock-agent").create_knowledge_base(
        **_only(
            properties,
            "Name",
            "Description",
            "RoleArn",
            "KnowledgeBaseConfiguration",
            "StorageConfiguration",
        )
    )["knowledgeBase"]
    return made["knowledgeBaseId"], {
        "KnowledgeBaseId": made["knowledgeBaseId"],
        "KnowledgeBaseArn": made["knowledgeBaseArn"],
        "Status": "ACTIVE",
    }


def _delete_knowledge(identity: str, _properties: Properties) -> None:
    in_process_client("bedrock-agent").delete_knowledge_base(knowledgeBaseId=identity)


def _create_source(_logical_id: str, properties: Properties) -> Created:
    made = in_process_client("bedrock-agent").create_data_source(
        **_only(
            properties,
            "KnowledgeBaseId",
            "Name",
            "DataDeletionPolicy",
            "DataSourceConfiguration",
        )
    )["dataSource"]
    return f"{properties['KnowledgeBaseId']}|{made['dataSourceId']}", {
        "DataSourceId": made["dataSourceId"],
        "DataSourceStatus": "AVAILABLE",
    }


def _delete_source(identity: str, _properties: Properties) -> None:
    base, _, source = identity.partition("|")
    in_process_client("bedrock-agent").delete_data_source(knowledgeBaseId=base, dataSourceId=source)


HANDLERS = {
    "AWS::Bedrock::Guardrail": Handler(_create_guardrail, _delete_guardrail, _update_guardrail),
    "AWS::Bedrock::GuardrailVersion": Handler(_create_version, _delete_version),
    "AWS::Bedrock::KnowledgeBase": Handler(_create_knowledge, _delete_knowledge),
    "AWS::Bedrock::DataSource": Handler(_create_source, _delete_source),
}
