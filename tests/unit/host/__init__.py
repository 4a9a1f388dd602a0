"""Tests of the access to the monitored machine."""
