"""Tests of ``lab/exercises``."""
