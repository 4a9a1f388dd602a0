"""The fleet runner and the result format that the lab's commands share.

``runner`` starts a *player*, which is a Python module that runs inside a fleet's namespaces and
uses ``player`` to send its results back. ``results`` stores them, and ``table`` prints the scores.
"""
