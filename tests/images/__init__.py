"""Tests of the container image, built and run as users would."""
