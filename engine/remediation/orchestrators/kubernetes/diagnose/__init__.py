"""Diagnosis of Kubernetes faults from objects and events. Start with ``complaints.py``."""
