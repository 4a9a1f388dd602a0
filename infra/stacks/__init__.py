"""The CDK stacks, one per file, written as plain functions that create constructs."""
