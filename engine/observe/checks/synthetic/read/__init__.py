"""The I/O of the synthetic checks: TLS handshakes, HTTP requests and the receiver of pings."""
