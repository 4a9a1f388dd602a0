"""Builders that several kinds of fault share. The others are in the file of their kind."""
