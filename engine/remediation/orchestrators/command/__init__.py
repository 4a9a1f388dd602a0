"""Services that are managed by user-defined commands."""
