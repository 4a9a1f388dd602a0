"""The I/O of the probes of sites and ports."""
