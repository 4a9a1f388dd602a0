"""The settings of one entry in ``[[checks.command]]``. No I/O."""

import msgspec

from engine.observe.checks.synthetic.settings import duration_ms, require_name

MIN_INTERVAL_MS, MAX_TIMEOUT_MS = 5_000, 300_000
MAX_ARGUMENTS = 128


class CommandCheckConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A Nagios plugin, whose exit code is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown)."""

    name: str
    """The check's name in notifications."""
    run: tuple[str, ...]
    """The absolute path of the plugin, and its arguments. No shell is involved."""
    service: str = ""
    """The service that a problem is reported for. Defaults to the machine."""
    user: str = ""
    """The user to run as, which must not be root. Defaults to ``nobody``, or without root to the instance's user."""
    interval: str = "1m"
    """The time between runs."""
    timeout: str = "30s"
    """The time after which the plugin is killed, and its result is unknown."""
    next_command: str = ""
    """The command that a notification suggests for a problem. It is only shown, and never run."""

    def __post_init__(self) -> None:
        """Validate the name, the command, the user and the durations."""
        require_name(self.name)
        if not 1 <= len(self.run) <= MAX_ARGUMENTS or any("\0" in it for it in self.run):
            raise ValueError(
                f"run: this is not a command. List a program and fewer than {MAX_ARGUMENTS} "
                'arguments, as in ["/usr/lib/nagios/plugins/check_swap", "-w", "20%"]'
            )
        if not self.run[0].startswith("/"):
            raise ValueError(f"run: {self.run[0]!r} is not an absolute path. Use the full path")
        if self.user in ("root", "0"):
            raise ValueError("user: a plugin never runs as root. Name another user")
        if duration_ms("interval", self.interval) < MIN_INTERVAL_MS:
            raise ValueError(f"interval: {self.interval} is too short. Use 5s or more")
        if duration_ms("timeout", self.timeout) > MAX_TIMEOUT_MS:
            raise ValueError(f"timeout: {self.timeout} is too long. Use 5m or less")
