"""The directories that change when units are added or removed."""

DEFINITION_DIRECTORIES = ("/etc/systemd/system", "/run/systemd/generator")
"""systemd creates the second again at each ``daemon-reload``."""
