"""The checks of other hosts, and of the network paths to them."""
