"""Broken servers that follow public troubleshooting exercises, and the scores of ``inspect`` on them."""
