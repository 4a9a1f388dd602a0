"""Tests of the snapshots of evidence."""
