"""The Api stack: health and webhook endpoints over HTTP, and status queries over a WebSocket."""

from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_apigateway as account_wide
from aws_cdk import aws_apigatewayv2 as apigateway
from aws_cdk import aws_apigatewayv2_integrations as integrations
from aws_cdk import aws_iam as iam
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_logs as logs
from aws_cdk import aws_secretsmanager as secretsmanager

from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.function import add_function
from infra.stacks.monitoring import METRICS, UNHEALTHY, MonitoringStack
from infra.stacks.security import SecurityStack
from infra.stacks.storage import StorageStack
from infra.stacks.streams import StreamsStack, log_retention

WEBSOCKET_STAGE = "live"
REQUESTS_PER_S = 50
BURST = 100
ACCESS_LOG = (
    '{"at":"$context.requestTime","from":"$context.identity.sourceIp","route":"$context.routeKey",'
    '"status":"$context.status","request":"$context.requestId"}'
)


@dataclass(frozen=True)
class ApiStack:
    """The parts of the Api stack that other stacks use."""

    stack: cdk.Stack


def build_api(
    part: StackContext,
    security: SecurityStack,
    storage: StorageStack,
    streams: StreamsStack,
    monitoring: MonitoringStack,
) -> ApiStack:
    """Create the Api stack: two Lambda functions behind an HTTP API and one behind a WebSocket API."""
    stack = part.stack(
        "Api",
        "health, webhook and WebSocket APIs",
        security.stack,
        storage.stack,
        streams.stack,
        # The alarms that detect a bad update must exist before the update.
        monitoring.stack,
    )
    webhook_secret = _add_secret(part, stack, security, "Webhook")
    screen_secret = _add_secret(part, stack, security, "Screens")
    health = _add_health_function(part, stack, security)
    webhook = _add_webhook_function(part, stack, security, webhook_secret)
    screens = _add_websocket_function(part, stack, security, screen_secret)
    log = logs.LogGroup(
        stack,
        "AccessLog",
        log_group_name=part.names.log_group("api"),
        encryption_key=security.key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    _add_http_api(part, stack, log, health, webhook)
    _add_websocket_api(part, stack, log, screens)
    for name, value in (
        ("HealthFunction", health.function_name),
        ("WebhookSecretName", part.names.of("webhook")),
        ("ScreensSecretName", part.names.of("screens")),
    ):
        cdk.CfnOutput(stack, name, value=value)
    return ApiStack(stack)


def _add_secret(
    part: StackContext, stack: cdk.Stack, security: SecurityStack, identity: str
) -> secretsmanager.Secret:
    secret = secretsmanager.Secret(
        stack,
        f"{identity}Secret",
        secret_name=part.names.of(identity.lower()),
        description=f"Shared secret that authenticates callers of the {identity.lower()} function",
        encryption_key=security.key,
        generate_secret_string=secretsmanager.SecretStringGenerator(
            password_length=48, exclude_punctuation=True
        ),
        removal_policy=part.removal,
    )
    suppress_rule(
        secret,
        "AwsSolutions-SMG4",
        "External systems hold the same secret, so it is rotated manually together with them",
    )
    return secret


def _add_health_function(
    part: StackContext, stack: cdk.Stack, security: SecurityStack
) -> lambda_.Function:
    names = part.names
    function = add_function(
        part,
        stack,
        names.health_function,
        "health",
        security.key,
        {
            "LEDGER_TABLE": names.ledger_table,
            "STATE_TABLE": names.state_table,
            **({"REHEARSAL": "unhealthy"} if part.unhealthy else {}),
        },
        [
            iam.PolicyStatement(
                actions=["dynamodb:GetItem"],
                resources=[
                    names.arn("dynamodb", f"table/{names.ledger_table}"),
                    names.arn("dynamodb", f"table/{names.state_table}"),
                ],
            )
        ],
    )
    logs.MetricFilter(
        stack,
        "Degraded",
        log_group=function.log_group,
        filter_name=names.of("degraded"),
        filter_pattern=logs.FilterPattern.string_value("$.status", "=", "degraded"),
        metric_namespace=METRICS,
        metric_name=UNHEALTHY,
        metric_value="1",
        dimensions={"Environment": "$.environment"},
    )
    return function


def _add_webhook_function(
    part: StackContext, stack: cdk.Stack, security: SecurityStack, secret: secretsmanager.Secret
) -> lambda_.Function:
    topic = part.names.arn("sns", part.names.alarm_topic)
    return add_function(
        part,
        stack,
        part.names.webhook_function,
        "webhook",
        security.key,
        {"ALARM_TOPIC": topic, "SECRET": secret.secret_arn},
        [
            iam.PolicyStatement(actions=["sns:Publish"], resources=[topic]),
            _allow_read(secret),
        ],
    )


def _add_websocket_function(
    part: StackContext, stack: cdk.Stack, security: SecurityStack, secret: secretsmanager.Secret
) -> lambda_.Function:
    table = part.names.state_table
    return add_function(
        part,
        stack,
        part.names.screens_function,
        "screens",
        security.key,
        {"STATE_TABLE": table, "SECRET": secret.secret_arn},
        [
            iam.PolicyStatement(
                actions=["dynamodb:GetItem", "dynamodb:PutItem", "dynamodb:DeleteItem"],
                resources=[part.names.arn("dynamodb", f"table/{table}")],
            ),
            _allow_read(secret),
        ],
    )


def _allow_read(secret: secretsmanager.Secret) -> iam.PolicyStatement:
    return iam.PolicyStatement(
        actions=["secretsmanager:GetSecretValue"], resources=[secret.secret_arn]
    )


def _add_http_api(
    part: StackContext,
    stack: cdk.Stack,
    log: logs.LogGroup,
    health: lambda_.Function,
    webhook: lambda_.Function,
) -> None:
    api = apigateway.HttpApi(
        stack, "Http", api_name=part.names.of("http"), create_default_stage=False
    )
    routes = (
        # Not ``/health``, which the emulator reserves for itself on every host.
        ("/v1/health", apigateway.HttpMethod.GET, health),
        ("/v1/alarms", apigateway.HttpMethod.POST, webhook),
    )
    for path, method, function in routes:
        added = api.add_routes(
            path=path,
            methods=[method],
            integration=integrations.HttpLambdaIntegration(f"To{function.node.id}", function),
        )
        for route in added:
            suppress_rule(
                route,
                "AwsSolutions-APIG4",
                "The health endpoint is public and returns no secrets; alarms carry an "
                "HMAC of their body",
            )
    stage = apigateway.HttpStage(
        stack,
        "HttpStage",
        http_api=api,
        stage_name="$default",
        auto_deploy=True,
        throttle=apigateway.ThrottleSettings(rate_limit=REQUESTS_PER_S, burst_limit=BURST),
    )
    _enable_access_log(stage, log)
    cdk.CfnOutput(stack, "HttpApiId", value=api.api_id)
    cdk.CfnOutput(stack, "HealthUrl", value=f"{api.api_endpoint}/v1/health")


def _add_websocket_api(
    part: StackContext, stack: cdk.Stack, log: logs.LogGroup, screens: lambda_.Function
) -> None:
    def route(identity: str, *, answers: bool = False) -> apigateway.WebSocketRouteOptions:
        return apigateway.WebSocketRouteOptions(
            integration=integrations.WebSocketLambdaIntegration(identity, screens),
            return_response=answers,
        )

    api = apigateway.WebSocketApi(
        stack,
        "WebSocket",
        api_name=part.names.of("websocket"),
        connect_route_options=route("OnConnect"),
        disconnect_route_options=route("OnDisconnect"),
        default_route_options=route("OnMessage", answers=True),
    )
    suppress_rule(
        api,
        "AwsSolutions-APIG4",
        "The $connect function rejects requests without the token in a header",
    )
    stage = apigateway.WebSocketStage(
        stack,
        "WebSocketStage",
        web_socket_api=api,
        stage_name=WEBSOCKET_STAGE,
        auto_deploy=True,
        throttle=apigateway.ThrottleSettings(rate_limit=REQUESTS_PER_S, burst_limit=BURST),
    )
    _enable_access_log(stage, log)
    _add_logging_role(part, stage)
    cdk.CfnOutput(stack, "WebSocketApiId", value=api.api_id)
    cdk.CfnOutput(stack, "WebSocketUrl", value=stage.url)


def _add_logging_role(part: StackContext, stage: apigateway.WebSocketStage) -> None:
    """Create API Gateway's logging role, which a WebSocket API needs and an account has only once.

    The role and the account setting are retained when the stack is deleted, because other APIs in
    the account may use them.
    """
    if part.environment.owner.api_log_role is False:
        return
    stack = cdk.Stack.of(stage)
    policy = "service-role/AmazonAPIGatewayPushToCloudWatchLogs"
    role = iam.Role(
        stack,
        "ApiLogRole",
        description="Lets API Gateway write the logs of all APIs in this account and region",
        assumed_by=iam.ServicePrincipal("apigateway.amazonaws.com"),
        managed_policies=[iam.ManagedPolicy.from_aws_managed_policy_name(policy)],
    )
    suppress_rule(
        role,
        f"AwsSolutions-IAM4[Policy::arn:<AWS::Partition>:iam::aws:policy/{policy}]",
        "AWS requires this policy, which covers the logs of every API in the account",
    )
    setting = account_wide.CfnAccount(stack, "ApiLogging", cloud_watch_role_arn=role.role_arn)
    if not part.environment.emulated:
        role.apply_removal_policy(cdk.RemovalPolicy.RETAIN)
        setting.apply_removal_policy(cdk.RemovalPolicy.RETAIN)
    stage.node.add_dependency(setting)


def _enable_access_log(
    stage: apigateway.HttpStage | apigateway.WebSocketStage, log: logs.LogGroup
) -> None:
    """Enable access logging on a stage. The CDK constructs have no simple option for this."""
    plain = stage.node.default_child
    assert isinstance(plain, apigateway.CfnStage)
    plain.access_log_settings = apigateway.CfnStage.AccessLogSettingsProperty(
        destination_arn=log.log_group_arn, format=ACCESS_LOG
    )
