"""The discovery of services while an instance runs."""
