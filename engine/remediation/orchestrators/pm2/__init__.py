"""Applications that a PM2 daemon manages."""
