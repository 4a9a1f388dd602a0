"""The soak test: routine operations and faults on your own fleet, with the swarm's responses."""
