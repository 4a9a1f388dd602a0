"""Faults for the demo fleet. Each can be injected, verified and reverted."""
