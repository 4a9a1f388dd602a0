"""The records that an agent submits apart from its decisions."""
