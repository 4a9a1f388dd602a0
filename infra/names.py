"""The names of all resources in an environment, which IAM roles can refer to. No I/O.

Stacks use fixed names instead of exports. An export cannot change while another stack imports it,
which is a common cause of stuck rollbacks. Fixed names also let the engine find its table, let a
policy allow a single queue, and keep the bill readable.
"""

from dataclasses import dataclass

from engine.core.types import AgentId
from infra.environments import Environment

PREFIX = "ic"
RUNBOOKS_PREFIX = "runbooks/"
"""The key prefix in the archive bucket from which the knowledge base reads."""
LLM_METADATA_KEY = "IncidentCommanderScribe"
"""The template metadata key that lists the LLM worker's models and its spending limit."""
HARNESS_RESOURCE_TYPE = "AWS::BedrockAgentCore::Harness"

PORT_FORWARDING_DOCUMENT = "AWS-StartPortForwardingSessionToRemoteHost"
"""The only Systems Manager document that UI clients may use to connect."""
SETTINGS_OUTPUT = "DeployedSettings"
"""The stack output with the digest of the deployed settings. An engine without it sends no report."""
OPERATORS_OUTPUT = "FirstOperators"
"""The Tunnel stack's output with the public keys of the first operators, as JSON."""
STREAM_PORT = 8700
"""The engine's TLS port for UI clients. It admits only users whose key is in the ledger."""


@dataclass(frozen=True)
class ResourceNames:
    """The names and ARNs of one environment."""

    environment: Environment

    @property
    def prefix(self) -> str:
        """The prefix of all resource names, such as ``ic-dev``."""
        return f"{PREFIX}-{self.environment.name}"

    def of(self, what: str) -> str:
        """Return a resource's full name in this environment, given its short name."""
        return f"{self.prefix}-{what}"

    def stack(self, part: str) -> str:
        """Return the name of a stack, such as ``Ic-dev-Storage``."""
        return f"Ic-{self.environment.name}-{part}"

    def arn(self, service: str, resource: str) -> str:
        """Return the ARN of a resource in this account and region."""
        environment = self.environment
        return f"arn:aws:{service}:{environment.region}:{environment.account}:{resource}"

    # --- storage --------------------------------------------------------------------------------

    @property
    def ledger_table(self) -> str:
        """The table that the ledger is mirrored to."""
        return self.of("ledger")

    @property
    def state_table(self) -> str:
        """The table of short-lived data: heartbeats, canaries and connections."""
        return self.of("state")

    @property
    def archive_bucket(self) -> str:
        """The bucket for exports and reports.

        Its name has the account and region to be globally unique.
        """
        return f"{self.of('archive')}-{self.environment.account}-{self.environment.region}"

    @property
    def access_log_bucket(self) -> str:
        """The bucket for the archive bucket's access logs."""
        return f"{self.of('access')}-{self.environment.account}-{self.environment.region}"

    # --- streams --------------------------------------------------------------------------------

    @property
    def event_stream(self) -> str:
        """The name of the Kinesis stream that carries every operation the agents have agreed on."""
        return self.of("events")

    @property
    def event_bus(self) -> str:
        """The EventBridge bus to which other systems can subscribe."""
        return self.of("bus")

    @property
    def alarm_topic(self) -> str:
        """The SNS topic that receives the monitored fleet's alarms."""
        return self.of("alarms")

    def alarm_queue(self, process: str) -> str:
        """Return the name of the alarm queue for ``process``: the engine, or an agent by its name.

        Each process has its own queue, because SQS delivers a message to one reader only and every
        process must see each alarm itself.
        """
        return self.of(f"alarms-{process}")

    @property
    def alarm_dead_letters(self) -> str:
        """The dead-letter queue for alarms that the engine repeatedly failed to process."""
        return self.of("alarms-dead")

    @property
    def people_topic(self) -> str:
        """The SNS topic for notifications to people."""
        return self.of("people")

    @property
    def knowledge_base(self) -> str:
        """The SSM parameter with the ID of the knowledge base that the LLM worker searches."""
        return f"/incident-commander/{self.environment.name}/knowledge-base"

    @property
    def harness(self) -> str:
        """The AgentCore harness for investigations. Its name may not contain a hyphen."""
        return self.of("investigator").replace("-", "_")

    @property
    def harness_arn_pattern(self) -> str:
        """The pattern of the harness's ARN, to which AgentCore appends a generated ID."""
        return self.arn("bedrock-agentcore", f"harness/{self.harness}-*")

    @property
    def harness_parameter(self) -> str:
        """The SSM parameter with the harness's ARN and its guardrail."""
        return f"/incident-commander/{self.environment.name}/harness"

    # --- compute --------------------------------------------------------------------------------

    @property
    def cluster(self) -> str:
        """The ECS cluster."""
        return self.of("swarm")

    @property
    def internal_domain(self) -> str:
        """The private DNS zone of the swarm."""
        return f"{self.prefix}.internal"

    @property
    def tunnel(self) -> str:
        """The name of the ECS cluster, task and role through which UI clients reach the engine."""
        return self.of("tunnel")

    def host(self, part: str) -> str:
        """Return the private DNS name of a swarm component."""
        return f"{part}.{self.internal_domain}"

    def service(self, part: str | AgentId) -> str:
        """Return the one name shared by a swarm component's ECS service, task family and IAM role."""
        return self.of(part)

    def log_group(self, part: str) -> str:
        """Return the name of a component's log group."""
        return f"/incident-commander/{self.environment.name}/{part}"

    @property
    def health_function(self) -> str:
        """The Lambda function that reports the environment's health."""
        return self.of("health")

    @property
    def webhook_function(self) -> str:
        """The Lambda function that receives alarms from other systems."""
        return self.of("webhook")

    @property
    def screens_function(self) -> str:
        """The Lambda behind the WebSocket API."""
        return self.of("screens")
