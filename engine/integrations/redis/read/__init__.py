"""The I/O code that connects to Redis and reads its state."""
