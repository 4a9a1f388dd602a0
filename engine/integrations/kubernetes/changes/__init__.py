"""Observes the changes to Kubernetes workloads, and undoes them through their owners."""
