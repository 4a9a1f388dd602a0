"""Tests of postmortems and incident history."""
