"""The scorecard: an end-to-end test of Incident Commander on realistic reference deployments.

It runs fault scenarios and fault-free scenarios, and uses simulated visitors to measure user impact.
"""
