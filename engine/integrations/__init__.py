"""One directory for each technology. ``engine.core.integrations`` finds them and their parts."""
