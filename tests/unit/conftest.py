"""Fixtures for all unit tests."""

from tests.hurried import hurried

__all__ = ["hurried"]
