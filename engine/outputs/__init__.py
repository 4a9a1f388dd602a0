"""What leaves the engine for people: notifications and the web interface."""
