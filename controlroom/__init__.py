"""User interfaces for the engine: the terminal console, the 3D window and their shared state."""
