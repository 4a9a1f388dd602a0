"""The message bus between processes, in memory or over NATS. The bus is untrusted."""
