"""What an agent concludes from its telemetry, and what it reports, proposes and votes."""
