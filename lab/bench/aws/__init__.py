"""``lab bench deploy``: benchmarks of deployment and the AWS integrations on the emulator."""

from infra.target import AwsClient

__all__ = ["BenchmarkStepError", "make_ledger_table"]


class BenchmarkStepError(Exception):
    """A benchmark step failed. The message includes the end of its output."""


def make_ledger_table(client: AwsClient, name: str) -> None:
    """Create the DynamoDB ledger table with the same key schema as the Storage stack."""
    client.create_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"} for key in ("pk", "sk")],
        KeySchema=[
            {"AttributeName": "pk", "KeyType": "HASH"},
            {"AttributeName": "sk", "KeyType": "RANGE"},
        ],
        BillingMode="PAY_PER_REQUEST",
    )
