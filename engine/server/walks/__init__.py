"""The choice and the scheduling of one machine's walks."""
