"""Rendering of the engine's state as lines of coloured text. No widgets, clock or I/O."""
