"""The loop in which a model investigates with read-only tools, and the checks of its report."""
