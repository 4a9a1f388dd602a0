"""The telemetry sources of a process, and the streams of logs."""
