"""Shared code for AWS calls: client creation and failure handling.

Neither this package nor its users hard-code an endpoint, a region or a key. All of these come from
the environment and the default credential chain, so the same code works with an emulator and with
AWS.
"""
