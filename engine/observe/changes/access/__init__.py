"""Decides with whose permissions a file of a service is used, and acts with them."""
