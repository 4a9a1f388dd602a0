"""Cluster configuration: members and their keys, policy, action catalogue and fleet manifest."""
