"""Tests of the fleet runner and the result format."""
