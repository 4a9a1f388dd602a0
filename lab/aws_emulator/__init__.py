"""Local AWS emulator: ``ministack``, extensions for what it lacks, and an ECS task launcher.

The emulator runs as a separate process on loopback, which ``infra.localaws`` starts, finds and stops.
"""
