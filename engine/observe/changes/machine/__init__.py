"""The changes of a machine that belong to no single service, such as its mounts. No I/O."""
