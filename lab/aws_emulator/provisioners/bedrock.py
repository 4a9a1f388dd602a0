"""CloudFormation handlers for Bedrock guardrails and knowledge bases.

The emulator stores and lists these resources, and its guardrails really match text. Responses are
canned; no LLM runs.
"""

from typing import Any

from lab.aws_emulator.ministack_hooks import (
    CreatedResource,
    Properties,
    ResourceHandler,
    in_process_client,
)


def _to_api_case(value: Any) -> Any:  # noqa: ANN401 - JSON of any shape
    """Convert CloudFormation property names to API names by lowercasing their first letter."""
    if isinstance(value, dict):
        return {key[:1].lower() + key[1:]: _to_api_case(inner) for key, inner in value.items()}
    return [_to_api_case(inner) for inner in value] if isinstance(value, list) else value


def _select_properties(properties: Properties, *names: str) -> dict[str, Any]:
    return {
        name[:1].lower() + name[1:]: _to_api_case(properties[name])
        for name in names
        if name in properties
    }


def _guardrail_arguments(properties: Properties) -> dict[str, Any]:
    wanted = _to_api_case({name: value for name, value in properties.items() if name != "Tags"})
    wanted["kmsKeyId"] = wanted.pop("kmsKeyArn", None)
    return {name: value for name, value in wanted.items() if value is not None}


def _create_guardrail(_logical_id: str, properties: Properties) -> CreatedResource:
    made = in_process_client("bedrock").create_guardrail(**_guardrail_arguments(properties))
    return made["guardrailArn"], {
        "GuardrailId": made["guardrailId"],
        "GuardrailArn": made["guardrailArn"],
        "Version": made["version"],
        "Status": "READY",
    }


def _update_guardrail(arn: str, properties: Properties) -> dict[str, Any]:
    made = in_process_client("bedrock").update_guardrail(
        guardrailIdentifier=arn, **_guardrail_arguments(properties)
    )
    return {"GuardrailId": made["guardrailId"], "GuardrailArn": arn, "Version": made["version"]}


def _delete_guardrail(arn: str, _properties: Properties) -> None:
    in_process_client("bedrock").delete_guardrail(guardrailIdentifier=arn)


def _create_version(_logical_id: str, properties: Properties) -> CreatedResource:
    identity = properties["GuardrailIdentifier"]
    made = in_process_client("bedrock").create_guardrail_version(guardrailIdentifier=identity)
    return f"{identity}|{made['version']}", {"GuardrailId": identity, "Version": made["version"]}


def _delete_version(_identity: str, _properties: Properties) -> None:
    """Do nothing, because the emulator would delete the whole guardrail, not just the version."""


def _create_knowledge(_logical_id: str, properties: Properties) -> CreatedResource:
    made = in_process_client("bedrock-agent").create_knowledge_base(
        **_select_properties(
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


def _create_source(_logical_id: str, properties: Properties) -> CreatedResource:
    made = in_process_client("bedrock-agent").create_data_source(
        **_select_properties(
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
    "AWS::Bedrock::Guardrail": ResourceHandler(
        _create_guardrail, _delete_guardrail, _update_guardrail
    ),
    "AWS::Bedrock::GuardrailVersion": ResourceHandler(_create_version, _delete_version),
    "AWS::Bedrock::KnowledgeBase": ResourceHandler(_create_knowledge, _delete_knowledge),
    "AWS::Bedrock::DataSource": ResourceHandler(_create_source, _delete_source),
}
