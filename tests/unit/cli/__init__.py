"""Tests of the CLI commands: what they reject, apply and print."""
