"""Health checks of the data services: DynamoDB, Kinesis and OpenSearch."""

import time
import uuid

from botocore.exceptions import ClientError

from infra.deploy.health.suite import DeployCheckContext, DeployCheckFailed, DeployCheckObservation
from infra.deploy.run import DeployCheckVerdict

CANARY_TTL_S = 3600
"""TTL of the canary item, so that DynamoDB deletes it if the check is killed midway."""
READ_TIMEOUT_S = 6.0


def dynamodb_canary(sight: DeployCheckContext) -> DeployCheckObservation:
    """Check DynamoDB by writing a test item, reading it back and deleting it.

    Also check that a second conditional write of the same key is rejected.
    """
    table = sight.names.state_table
    client = sight.cloud.client("dynamodb")
    key = {"key": {"S": f"canary#{uuid.uuid4()}"}}
    written = str(time.time_ns())
    expires = str(int(time.time()) + CANARY_TTL_S)
    item = {**key, "written": {"S": written}, "expires_at": {"N": expires}}
    new = {
        "ConditionExpression": "attribute_not_exists(#k)",
        "ExpressionAttributeNames": {"#k": "key"},
    }
    client.put_item(TableName=table, Item=item, **new)
    try:
        try:
            client.put_item(TableName=table, Item=item, **new)
        except ClientError as error:
            if error.response["Error"]["Code"] != "ConditionalCheckFailedException":
                raise
        else:
            raise DeployCheckFailed(
                f"{table}: a conditional put succeeded although the key already exists"
            )
        read = client.get_item(TableName=table, Key=key, ConsistentRead=True).get("Item", {})
        if read.get("written", {}).get("S") != written:
            raise DeployCheckFailed(f"{table}: the test item could not be read back")
    finally:
        client.delete_item(TableName=table, Key=key)
    if client.get_item(TableName=table, Key=key, ConsistentRead=True).get("Item"):
        raise DeployCheckFailed(f"{table}: the test item still exists after its deletion")
    return DeployCheckObservation(
        f"{table}: test item written, duplicate rejected, read back, deleted"
    )


def kinesis_round_trip(sight: DeployCheckContext) -> DeployCheckObservation:
    """Put a record and read the same record back from its shard."""
    stream = sight.names.event_stream
    client = sight.cloud.client("kinesis")
    data = f'{{"kind":"canary","id":"{uuid.uuid4()}"}}'.encode()
    put = client.put_record(StreamName=stream, Data=data, PartitionKey="canary")
    number, shard = put["SequenceNumber"], put["ShardId"]
    iterator = client.get_shard_iterator(
        StreamName=stream,
        ShardId=shard,
        ShardIteratorType="AT_SEQUENCE_NUMBER",
        StartingSequenceNumber=number,
    )["ShardIterator"]
    deadline = time.monotonic() + READ_TIMEOUT_S
    while time.monotonic() < deadline:
        answer = client.get_records(ShardIterator=iterator, Limit=25)
        for record in answer["Records"]:
            if record["SequenceNumber"] == number and record["Data"] == data:
                return DeployCheckObservation(
                    f"{stream}: record {number[-8:]} read back from {shard}"
                )
        iterator = answer["NextShardIterator"]
        # A shard allows five reads per second.
        time.sleep(0.25)
    raise DeployCheckFailed(
        f"{stream}: record {number} was not read back in {READ_TIMEOUT_S:.0f} s"
    )


def check_opensearch(sight: DeployCheckContext) -> DeployCheckObservation:
    """Check that the collection is active and that the knowledge base can search it.

    The collection's network policy admits only Bedrock, so the search goes through Bedrock.
    """
    if "AWS::OpenSearchServerless::Collection" not in sight.kinds:
        return DeployCheckObservation(
            "this assembly has no collection", DeployCheckVerdict.NOT_CHECKED
        )
    client = sight.cloud.client("opensearchserverless")
    name = sight.names.of("kb")
    found = client.batch_get_collection(names=[name])["collectionDetails"]
    if not found:
        raise DeployCheckFailed(f"collection {name} does not exist")
    if found[0]["status"] != "ACTIVE":
        raise DeployCheckFailed(f"collection {name} is {found[0]['status']}")
    answer = sight.cloud.client("bedrock-agent-runtime").retrieve(
        knowledgeBaseId=sight.output("KnowledgeBaseId"),
        retrievalQuery={"text": "payments does not answer"},
    )
    hits = len(answer["retrievalResults"])
    if sight.environment.emulated:
        evidence = f"collection {name} is ACTIVE; the emulator cannot search it"
        return DeployCheckObservation(evidence, DeployCheckVerdict.CONTROL_PLANE_ONLY)
    return DeployCheckObservation(
        f"collection {name} is ACTIVE, the knowledge base returned {hits} passages"
    )
