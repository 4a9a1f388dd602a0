"""The stream protocol, which carries the engine's state to UI clients and their commands back."""
