"""Tests of ``lab/soak``."""
