"""Follows a failing request hop by hop to its cause (``docs/how-to/walk.md``). Start at ``walker.py``."""
