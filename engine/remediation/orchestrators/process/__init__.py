"""Processes that no service manager owns. They are monitored, and never changed."""
