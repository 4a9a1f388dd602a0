"""Nodes, the other machines in a swarm: how they join, what they report and what they may do."""
