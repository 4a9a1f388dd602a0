"""A deterministic consensus simulator: a whole cluster in one thread, driven by one seed."""
