"""The data directory: which files it holds, their size limits, and backup and restore."""
