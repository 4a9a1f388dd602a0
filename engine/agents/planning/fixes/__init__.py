"""The third stage of an incident: an agent chooses a fix, with one module for each kind of fix."""
