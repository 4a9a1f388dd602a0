"""Readers that find and follow access logs."""
