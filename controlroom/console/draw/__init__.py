"""Rendering of the state as lines of coloured text, at any width. No widgets, clock or I/O."""
