"""Tests of the repository itself: import rules and content that must never be committed."""
