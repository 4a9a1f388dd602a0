"""The answers to diagnostic queries, on one machine and across machines."""
