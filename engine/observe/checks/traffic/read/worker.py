"""The one worker in which a process of root parses log lines and packets for the traffic checks."""

from engine.observe.checks.traffic.batches import (
    parse_file_lines,
    parse_journal_lines,
    parse_stream_lines,
)
from engine.observe.checks.traffic.wire.packets import parse_packets
from engine.observe.host.confined import ConfinedWorker

LOG_PARSER = ConfinedWorker(
    "log parser", (parse_file_lines, parse_stream_lines, parse_journal_lines, parse_packets)
)
