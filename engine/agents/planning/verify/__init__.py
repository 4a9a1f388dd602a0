"""The last stage of an incident: an agent checks whether the failure has ended."""
