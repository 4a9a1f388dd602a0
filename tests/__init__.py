"""The tests, with one directory for each kind of test."""
