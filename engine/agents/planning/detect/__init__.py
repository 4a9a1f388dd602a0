"""The first stage of an incident: an agent finds anomalies, and opens and rates the incident."""
