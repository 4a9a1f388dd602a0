"""The Bedrock knowledge base for semantic runbook search, backed by S3 Vectors or OpenSearch.

An OpenSearch collection costs about $350 a month even when idle, and S3 Vectors costs a few cents.
An environment must opt in to either one.
"""

import aws_cdk as cdk
from aws_cdk import aws_bedrock as bedrock
from aws_cdk import aws_iam as iam
from aws_cdk import aws_ssm as ssm

from infra.models import EMBEDDING_DIMENSIONS
from infra.names import RUNBOOKS_PREFIX
from infra.stacks.context import StackContext, bedrock_principal, suppress_rule
from infra.stacks.search import (
    INDEX,
    METADATA_FIELD,
    TEXT_FIELD,
    VECTOR_FIELD,
    build_search,
)
from infra.stacks.security import SecurityStack
from infra.stacks.vectors import VECTOR_ACTIONS, build_vectors, vectors_arn


def build_knowledge(
    part: StackContext, stack: cdk.Stack, security: SecurityStack
) -> bedrock.CfnKnowledgeBase:
    """Create the vector store, the knowledge base and its runbook data source."""
    reader = _knowledge_role(part, stack, security)
    if part.environment.owner.knowledge_base == "s3-vectors":
        storage, index = _s3_vector_storage(part, stack)
    else:
        storage, index = _opensearch_storage(part, stack, security, reader)
    knowledge = _add_knowledge_base(part, stack, reader, storage)
    knowledge.add_resource_dependency(index)
    source = _add_runbook_source(part, stack, knowledge)
    # The LLM worker finds the knowledge base through this parameter (infra.stacks.compute).
    ssm.StringParameter(
        stack,
        "Told",
        parameter_name=part.names.knowledge_base,
        string_value=knowledge.attr_knowledge_base_id,
    )
    cdk.CfnOutput(stack, "KnowledgeBaseId", value=knowledge.attr_knowledge_base_id)
    cdk.CfnOutput(stack, "RunbookSourceId", value=source.attr_data_source_id)
    return knowledge


def _allow(*actions: str, on: list[str]) -> iam.PolicyStatement:
    return iam.PolicyStatement(actions=list(actions), resources=on)


def _knowledge_role(part: StackContext, stack: cdk.Stack, security: SecurityStack) -> iam.Role:
    documents = f"arn:aws:s3:::{part.names.archive_bucket}/{RUNBOOKS_PREFIX}*"
    collections = part.names.arn("aoss", "collection/*")
    in_s3 = part.environment.owner.knowledge_base == "s3-vectors"
    where = vectors_arn(part) if in_s3 else collections
    actions = VECTOR_ACTIONS if in_s3 else ("aoss:APIAccessAll",)
    role = iam.Role(
        stack,
        "KnowledgeRole",
        role_name=part.names.of("knowledge"),
        assumed_by=bedrock_principal(part),
        inline_policies={
            "work": iam.PolicyDocument(
                statements=[
                    _allow(
                        "bedrock:InvokeModel",
                        on=[part.environment.owner.models.embedding_arn(part.environment)],
                    ),
                    _allow("s3:GetObject", on=[documents]),
                    _allow("s3:ListBucket", on=[f"arn:aws:s3:::{part.names.archive_bucket}"]),
                    _allow(*actions, on=[where]),
                    _allow("kms:Decrypt", "kms:GenerateDataKey", on=[security.key.key_arn]),
                ]
            )
        },
    )
    suppress_rule(
        role, f"AwsSolutions-IAM5[Resource::{documents}]", "Covers runbooks with any name"
    )
    if not in_s3:
        suppress_rule(
            role,
            f"AwsSolutions-IAM5[Resource::{collections}]",
            "A collection's ID is unknown until it is created; its data policy allows "
            "only this role",
        )
    return role


def _s3_vector_storage(
    part: StackContext, stack: cdk.Stack
) -> tuple[bedrock.CfnKnowledgeBase.StorageConfigurationProperty, cdk.CfnResource]:
    index = build_vectors(part, stack)
    vectors = bedrock.CfnKnowledgeBase.S3VectorsConfigurationProperty(
        index_arn=index.attr_index_arn
    )
    return bedrock.CfnKnowledgeBase.StorageConfigurationProperty(
        type="S3_VECTORS", s3_vectors_configuration=vectors
    ), index


def _opensearch_storage(
    part: StackContext, stack: cdk.Stack, security: SecurityStack, reader: iam.Role
) -> tuple[bedrock.CfnKnowledgeBase.StorageConfigurationProperty, cdk.CfnResource]:
    config = bedrock.CfnKnowledgeBase
    search = build_search(part, stack, security, reader)
    cdk.CfnOutput(stack, "CollectionEndpoint", value=search.collection.attr_collection_endpoint)
    collection = config.OpenSearchServerlessConfigurationProperty(
        collection_arn=search.collection.attr_arn,
        vector_index_name=INDEX,
        field_mapping=config.OpenSearchServerlessFieldMappingProperty(
            vector_field=VECTOR_FIELD, text_field=TEXT_FIELD, metadata_field=METADATA_FIELD
        ),
    )
    storage = config.StorageConfigurationProperty(
        type="OPENSEARCH_SERVERLESS", opensearch_serverless_configuration=collection
    )
    return storage, search.index


def _add_knowledge_base(
    part: StackContext,
    stack: cdk.Stack,
    reader: iam.Role,
    storage: bedrock.CfnKnowledgeBase.StorageConfigurationProperty,
) -> bedrock.CfnKnowledgeBase:
    config = bedrock.CfnKnowledgeBase
    return config(
        stack,
        "Knowledge",
        name=part.names.of("knowledge"),
        description="Runbooks and postmortems",
        role_arn=reader.role_arn,
        knowledge_base_configuration=config.KnowledgeBaseConfigurationProperty(
            type="VECTOR",
            vector_knowledge_base_configuration=config.VectorKnowledgeBaseConfigurationProperty(
                embedding_model_arn=part.environment.owner.models.embedding_arn(part.environment),
            ),
        ),
        storage_configuration=storage,
        tags={"embedding-dimensions": str(EMBEDDING_DIMENSIONS)},
    )


def _add_runbook_source(
    part: StackContext, stack: cdk.Stack, knowledge: bedrock.CfnKnowledgeBase
) -> bedrock.CfnDataSource:
    source = bedrock.CfnDataSource
    return source(
        stack,
        "Runbooks",
        knowledge_base_id=knowledge.attr_knowledge_base_id,
        name=part.names.of("runbooks"),
        data_deletion_policy="RETAIN" if part.environment.protected else "DELETE",
        data_source_configuration=source.DataSourceConfigurationProperty(
            type="S3",
            s3_configuration=source.S3DataSourceConfigurationProperty(
                bucket_arn=f"arn:aws:s3:::{part.names.archive_bucket}",
                inclusion_prefixes=[RUNBOOKS_PREFIX],
            ),
        ),
    )
