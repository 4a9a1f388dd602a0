"""Runs a language model's investigations with the tools of an instance, and measures them."""
