"""Snapshots of evidence: the state of a machine when an incident opens and before a fix."""
