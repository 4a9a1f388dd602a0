"""The data that the engine adds to the state for UI clients and the notifier."""
