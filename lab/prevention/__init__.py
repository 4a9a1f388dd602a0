"""The measurement of how many slow faults are prevented. See ``docs/reference/prevention.md``."""
