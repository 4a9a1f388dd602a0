"""The I/O code that connects to MySQL and reads its state."""
