"""Tests of ``lab/faults``."""
