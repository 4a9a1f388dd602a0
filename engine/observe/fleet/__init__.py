"""The description of the monitored fleet: its services, instances and parameters."""
