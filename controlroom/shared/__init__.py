"""Code shared by the console and the window: the state store, command checks and signing."""
