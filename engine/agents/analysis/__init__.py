"""Anomaly detection and root cause analysis."""
