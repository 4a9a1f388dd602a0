"""Turns a settings file and the state of the account into the inputs of the stacks."""
