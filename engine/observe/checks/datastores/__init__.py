"""Checks of PostgreSQL, MySQL, Redis and RabbitMQ."""
