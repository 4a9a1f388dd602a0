"""The I/O code that connects to PostgreSQL and reads its state."""
