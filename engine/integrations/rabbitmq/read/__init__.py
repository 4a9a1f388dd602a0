"""The I/O code that connects to RabbitMQ and reads its state."""
