"""What one module had that a folder of ``engine.remediation.orchestrators`` has in several."""
