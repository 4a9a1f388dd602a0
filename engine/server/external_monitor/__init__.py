"""The external monitor, which checks from another network that the site and its swarm are up."""
