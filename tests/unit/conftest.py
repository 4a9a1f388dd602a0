"""What any of these tests may ask for."""

from tests.hurried import hurried

__all__ = ["hurried"]
