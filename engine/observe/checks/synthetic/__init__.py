"""Checks of certificates, multi-step flows and heartbeats."""
