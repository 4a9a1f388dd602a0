"""Storage of the change log and of the private copies from which a change is undone."""
