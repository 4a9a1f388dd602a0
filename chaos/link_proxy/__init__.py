"""The proxy on each link of the demo shop, which forwards traffic and collects metrics."""
