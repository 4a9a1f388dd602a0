"""Aliases and frozen code that keep released names working. Nothing here is part of the design."""
