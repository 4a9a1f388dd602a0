"""The fourth stage of an incident: each agent assesses a plan in the way of its role."""
