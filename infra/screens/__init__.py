"""Connects UI clients on a user's machine to an engine that runs in an AWS account."""
