"""Drills: inject a real fault, let the agents or a simple script fix it, and measure the result."""
