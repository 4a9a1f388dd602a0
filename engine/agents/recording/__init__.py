"""Recordings of what the agents received, so that a diagnosis can be replayed."""
