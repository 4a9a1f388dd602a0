"""Runs the tests of a walk on this machine. Nothing is changed."""
