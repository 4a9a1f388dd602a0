"""The actuator, and the orchestrators through which it reads and changes services."""
