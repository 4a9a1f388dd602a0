"""Tests of the tools with which a model investigates."""
