"""The shells that read processes and stacks for a snapshot of evidence."""
