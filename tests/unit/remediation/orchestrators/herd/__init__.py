"""Services of herd, a made-up process manager."""
