"""Fixtures for all unit tests."""

from tests.fast_clock import fast_time

__all__ = ["fast_time"]
