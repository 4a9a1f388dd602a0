"""Replay of recorded incidents through the real planners, in virtual time."""
