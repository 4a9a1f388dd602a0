"""Bounded reading and atomic writing of files and other input."""
