"""The Lambda functions, one small module each. They use only the standard library and boto3."""
