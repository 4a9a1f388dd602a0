"""Tests of what is done with a run's folder as a whole."""
