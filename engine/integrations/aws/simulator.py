"""Asks IAM's policy simulator what a role or a user may do. No call changes anything."""

from collections.abc import Iterable

from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.integrations.aws.operations import Json

MAX_SIMULATIONS = 3_000
"""One ECS service needs six."""


class PolicySimulator:
    """The simulations for one principal. After a failure, it makes no further call."""

    def __init__(self, iam: Client, principal: str, region: str) -> None:
        self._iam, self.principal, self._region = iam, principal, region
        self._count = 0
        self.failure = "the root user has no policies" if principal.endswith(":root") else ""
        """Why some statements were not checked."""

    def denied(self, statements: Iterable[Json]) -> dict[str, bool]:
        """Return the actions that the principal lacks, each with whether a policy forbids it."""
        return {
            it["EvalActionName"]: it["EvalDecision"] == "explicitDeny"
            or False in it.get("OrganizationsDecisionDetail", {}).values()
            or False in it.get("PermissionsBoundaryDecisionDetail", {}).values()
            for statement in statements
            for pattern in statement["Resource"]
            for it in self._simulate(statement, pattern)
            if it["EvalDecision"] != "allowed"
        }

    def _simulate(self, statement: Json, pattern: str) -> list[Json]:
        self._count += 1
        if self._count > MAX_SIMULATIONS:
            self.failure = self.failure or f"more than {MAX_SIMULATIONS} simulations are needed"
        if self.failure:
            return []
        context = {"aws:RequestedRegion": self._region}
        for tests in statement.get("Condition", {}).values():
            context |= {key: it if isinstance(it, str) else it[0] for key, it in tests.items()}
        try:
            found = self._iam.simulate_principal_policy(
                PolicySourceArn=self.principal,
                ActionNames=statement["Action"],
                ResourceArns=[self._example(pattern)],
                ContextEntries=[
                    {
                        "ContextKeyName": key,
                        "ContextKeyValues": [it],
                        "ContextKeyType": "boolean" if it == "true" else "string",
                    }
                    for key, it in context.items()
                ],
            )
        except AWS_ERRORS as error:
            if error_code(error) == "InvalidInput" and statement["Action"][1:]:
                # IAM does not simulate all combinations of actions in one call.
                single = ({**statement, "Action": [it]} for it in statement["Action"])
                return [it for each in single for it in self._simulate(each, pattern)]
            self.failure = f"iam:SimulatePrincipalPolicy failed ({error_code(error)})"
            return []
        return list(found["EvaluationResults"])

    def _example(self, pattern: str) -> str:
        """Return an ARN that matches the pattern, because the simulator expands no wildcard."""
        gateway = f"arn:{self.principal.split(':')[1]}:apigateway:{self._region}"
        arn = pattern.replace("arn:*:apigateway:*", gateway).replace(":*/*", ":instance/*")
        return arn if arn == "*" else arn.replace("*", "1")
