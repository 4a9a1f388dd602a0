"""CloudFormation handlers for SSM documents, IAM OIDC providers and WebSocket route responses."""

import json
import uuid

from lab.aws_emulator.ministack_hooks import (
    CreatedResource,
    Properties,
    ResourceHandler,
    in_process_client,
)


def _create_document(_logical_id: str, properties: Properties) -> CreatedResource:
    content = properties["Content"]
    text = content if isinstance(content, str) else json.dumps(content)
    name = str(properties["Name"])
    in_process_client("ssm").create_document(Name=name, Content=text, DocumentType="Command")
    return name, {}


def _delete_document(name: str, _properties: Properties) -> None:
    in_process_client("ssm").delete_document(Name=name)


def _create_provider(_logical_id: str, properties: Properties) -> CreatedResource:
    answer = in_process_client("iam").create_open_id_connect_provider(
        Url=properties["Url"],
        ClientIDList=properties.get("ClientIdList", []),
        ThumbprintList=properties.get("ThumbprintList", []),
    )
    arn = answer["OpenIDConnectProviderArn"]
    return arn, {"Arn": arn}


def _delete_provider(arn: str, _properties: Properties) -> None:
    in_process_client("iam").delete_open_id_connect_provider(OpenIDConnectProviderArn=arn)


def _create_response(_logical_id: str, _properties: Properties) -> CreatedResource:
    """Return a placeholder ID. The emulator sends WebSocket responses without this resource."""
    return uuid.uuid4().hex[:8], {}


def _nothing_to_delete(_physical_id: str, _properties: Properties) -> None:
    """Do nothing, because the resource exists only in the stack."""


HANDLERS = {
    "AWS::SSM::Document": ResourceHandler(_create_document, _delete_document),
    "AWS::IAM::OIDCProvider": ResourceHandler(_create_provider, _delete_provider),
    "AWS::ApiGatewayV2::RouteResponse": ResourceHandler(_create_response, _nothing_to_delete),
}
