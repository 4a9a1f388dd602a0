"""The first exchange with a Redis server. A demand for a password shows that it works. No I/O."""

from engine.observe.checks.mapping.greetings import Greeting

GREETING = Greeting(
    request=b"*1\r\n$4\r\nPING\r\n",
    ready=rb"[+-]",
    refusal=rb"-(?:LOADING|BUSY|MASTERDOWN|MISCONF|DENIED|ERR max)",
)
