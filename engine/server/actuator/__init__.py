"""The actuator process, with its executors and its handlers of guarded actions."""
