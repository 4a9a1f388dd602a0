"""The Storage stack: the ledger's mirror table, the short-lived state table and the archive."""

from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_dynamodb as dynamodb
from aws_cdk import aws_s3 as s3

from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.security import SecurityStack

LEDGER_HASH_KEY = "pk"
"""The partition key, which holds the cluster ID.

Each bootstrap starts a new chain (``engine.consensus.ledger.mirroring``).
"""
LEDGER_SORT_KEY = "sk"
"""The sort key, which holds the head marker or an entry's number. Entries are never overwritten."""
STATE_HASH_KEY = "key"
STATE_EXPIRY = "expires_at"


@dataclass(frozen=True)
class StorageStack:
    """The parts of the Storage stack that other stacks use."""

    stack: cdk.Stack
    ledger: dynamodb.Table
    state: dynamodb.Table
    archive: s3.Bucket


def build_storage(part: StackContext, security: SecurityStack) -> StorageStack:
    """Create the Storage stack with its two DynamoDB tables and the archive bucket."""
    stack = part.stack("Storage", "ledger, state and archive", security.stack)
    ledger = dynamodb.Table(
        stack,
        "Ledger",
        table_name=part.names.ledger_table,
        partition_key=_key(LEDGER_HASH_KEY, dynamodb.AttributeType.STRING),
        sort_key=_key(LEDGER_SORT_KEY, dynamodb.AttributeType.STRING),
        billing_mode=dynamodb.BillingMode.PAY_PER_REQUEST,
        encryption=dynamodb.TableEncryption.CUSTOMER_MANAGED,
        encryption_key=security.key,
        point_in_time_recovery_specification=dynamodb.PointInTimeRecoverySpecification(
            point_in_time_recovery_enabled=True
        ),
        stream=dynamodb.StreamViewType.NEW_IMAGE,
        deletion_protection=part.environment.protected,
        removal_policy=part.removal,
    )
    state = add_state_table(part, stack, security)
    archive = _add_archive_bucket(part, stack, security)
    cdk.CfnOutput(stack, "LedgerTable", value=ledger.table_name)
    cdk.CfnOutput(stack, "StateTable", value=state.table_name)
    cdk.CfnOutput(stack, "ArchiveBucket", value=archive.bucket_name)
    return StorageStack(stack, ledger, state, archive)


def _key(name: str, kind: dynamodb.AttributeType) -> dynamodb.Attribute:
    return dynamodb.Attribute(name=name, type=kind)


def _add_archive_bucket(part: StackContext, stack: cdk.Stack, security: SecurityStack) -> s3.Bucket:
    """Add the bucket for ledger exports and reports: versioned, encrypted, TLS-only, access-logged."""
    access = s3.Bucket(
        stack,
        "AccessLog",
        bucket_name=part.names.access_log_bucket,
        # S3 log delivery supports only S3-managed keys.
        encryption=s3.BucketEncryption.S3_MANAGED,
        block_public_access=s3.BlockPublicAccess.BLOCK_ALL,
        object_ownership=s3.ObjectOwnership.BUCKET_OWNER_ENFORCED,
        enforce_ssl=True,
        lifecycle_rules=[s3.LifecycleRule(expiration=cdk.Duration.days(90))],
        removal_policy=part.removal,
    )
    suppress_rule(
        access,
        "AwsSolutions-S1",
        "This bucket holds the access logs; logging its own access would loop",
    )
    return s3.Bucket(
        stack,
        "Archive",
        bucket_name=part.names.archive_bucket,
        encryption=s3.BucketEncryption.KMS,
        encryption_key=security.key,
        bucket_key_enabled=True,
        block_public_access=s3.BlockPublicAccess.BLOCK_ALL,
        object_ownership=s3.ObjectOwnership.BUCKET_OWNER_ENFORCED,
        enforce_ssl=True,
        versioned=True,
        server_access_logs_bucket=access,
        server_access_logs_prefix="archive/",
        lifecycle_rules=[
            s3.LifecycleRule(
                abort_incomplete_multipart_upload_after=cdk.Duration.days(1),
                noncurrent_version_expiration=cdk.Duration.days(90),
                transitions=[
                    s3.Transition(
                        storage_class=s3.StorageClass.INTELLIGENT_TIERING,
                        transition_after=cdk.Duration.days(30),
                    )
                ],
            )
        ],
        removal_policy=part.removal,
    )


def add_state_table(
    part: StackContext, stack: cdk.Stack, security: SecurityStack
) -> dynamodb.Table:
    """Add the table for the heartbeat and other short-lived items."""
    return dynamodb.Table(
        stack,
        "State",
        table_name=part.names.state_table,
        partition_key=_key(STATE_HASH_KEY, dynamodb.AttributeType.STRING),
        billing_mode=dynamodb.BillingMode.PAY_PER_REQUEST,
        encryption=dynamodb.TableEncryption.CUSTOMER_MANAGED,
        encryption_key=security.key,
        point_in_time_recovery_specification=dynamodb.PointInTimeRecoverySpecification(
            point_in_time_recovery_enabled=True
        ),
        time_to_live_attribute=STATE_EXPIRY,
        deletion_protection=part.environment.protected,
        # No item in this table is valid for more than a day.
        removal_policy=cdk.RemovalPolicy.DESTROY,
    )
