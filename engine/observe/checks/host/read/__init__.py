"""Readers of /proc, cgroups and filesystems for the checks of the host."""
