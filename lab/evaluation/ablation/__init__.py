"""Ablation study: which test cases get worse when a detection or diagnosis rule is removed.

``parts`` finds the removable pieces of source code, ``import_hook`` loads a module with one
removed, ``trials`` compares the answers with and without it, ``recorded`` replays recordings, and
``results`` stores and formats the results.
"""
