"""Tests of ``lab/scorecard``."""
