"""Simple implementations of published or obvious methods, for comparison on the same recordings."""
