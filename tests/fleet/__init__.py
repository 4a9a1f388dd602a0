"""Tests that start real processes. Two of these files run at a time."""
