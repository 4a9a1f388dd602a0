"""Tests of operations on the data directory as a whole."""
