"""Why pods do not work, and which object is at fault: told from what the API shows, by rules (pure)."""
