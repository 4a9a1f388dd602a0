"""Prepares the revert of a change that Argo CD or Flux has deployed from a git repository."""
