"""S3 Vectors storage for the knowledge base, which costs almost nothing for occasional searches."""

import aws_cdk as cdk
from aws_cdk import aws_s3vectors as s3vectors

from infra.models import EMBEDDING_DIMENSIONS
from infra.stacks.context import StackContext

INDEX = "runbooks"
NON_FILTERABLE_METADATA = ("AMAZON_BEDROCK_TEXT", "AMAZON_BEDROCK_METADATA")
"""The metadata that Bedrock stores with each vector. It is too long for S3 to filter on."""


VECTOR_ACTIONS = (
    "s3vectors:DeleteVectors",
    "s3vectors:GetIndex",
    "s3vectors:GetVectors",
    "s3vectors:PutVectors",
    "s3vectors:QueryVectors",
)
"""The IAM actions that a knowledge base needs on the vectors."""


def vectors_arn(part: StackContext) -> str:
    """Return the index's ARN, built from names so that a role can refer to it before it exists."""
    return part.names.arn("s3vectors", f"bucket/{part.names.of('vectors')}/index/{INDEX}")


def build_vectors(part: StackContext, stack: cdk.Stack) -> s3vectors.CfnIndex:
    """Create a vector bucket with S3-managed encryption, and its index."""
    name = part.names.of("vectors")
    bucket = s3vectors.CfnVectorBucket(
        stack,
        "Vectors",
        vector_bucket_name=name,
        encryption_configuration=s3vectors.CfnVectorBucket.EncryptionConfigurationProperty(
            sse_type="AES256"
        ),
    )
    index = s3vectors.CfnIndex(
        stack,
        "VectorIndex",
        vector_bucket_name=name,
        index_name=INDEX,
        data_type="float32",
        dimension=EMBEDDING_DIMENSIONS,
        distance_metric="cosine",
        metadata_configuration=s3vectors.CfnIndex.MetadataConfigurationProperty(
            non_filterable_metadata_keys=list(NON_FILTERABLE_METADATA)
        ),
    )
    index.add_resource_dependency(bucket)
    return index
