"""Diagnosis of Kubernetes faults from objects and events. The entry point is ``findings.py``."""
