"""Deployment with the CDK: plan, approve, apply, check, bake and roll back.

``machine`` is the core: a state machine that derives a deployment's state from its journal.
``hazards``, ``permissions``, ``cost``, ``stack_status`` and ``progress`` evaluate data from AWS and
also do no I/O. ``runner`` executes the steps that the state machine requests, using ``cdk`` and
``cloud``.
"""
