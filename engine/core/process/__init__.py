"""Process management: starting, supervising, locking and tying children to their parent."""
