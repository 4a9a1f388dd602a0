"""Host names, local addresses, tokens and certificates."""
