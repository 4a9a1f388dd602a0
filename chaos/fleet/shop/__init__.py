"""The business logic of the shop's six services."""
