"""Orchestrator support for herd, a fictional process manager used in tests."""
