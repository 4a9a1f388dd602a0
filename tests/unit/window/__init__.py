"""Tests of the parts of the window that need neither Qt nor VTK."""
