"""Access to the monitored machine. Observers send and run nothing except through ``local.py``."""
