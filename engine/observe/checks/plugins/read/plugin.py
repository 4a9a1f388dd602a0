"""The collector that runs one Nagios plugin."""

from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.model import CheckFinding, CollectorStatus, FindingSeverity
from engine.observe.checks.plugins.findings import (
    NO_RESULT,
    RESULT,
    no_result_finding,
    plugin_finding,
)
from engine.observe.checks.plugins.output import parse_output
from engine.observe.checks.plugins.settings import CommandCheckConfig
from engine.observe.checks.synthetic.settings import duration_ms
from engine.observe.host import clock, identity
from engine.observe.host.local import HOST
from engine.observe.host.users import NOBODY, User, user_with_name

RETRY_DELAY_S = 5.0
"""The wait before a new problem is tested again. A restart of a service usually ends within it."""


class PluginCollector(Collector):
    """Runs a plugin, and once more if its result has become worse."""

    checks = (RESULT.id, NO_RESULT.id)

    def __init__(self, check: CommandCheckConfig, retry_delay_s: float = RETRY_DELAY_S) -> None:
        """Set up ``check`` without running it."""
        self.name, self.service = f"command {check.name}", check.service
        self.subject = check.name
        # A plugin may be expensive, so an incident does not make it run more often.
        self.interval_s = self.deep_interval_s = duration_ms("interval", check.interval) / 1_000
        self._limit_s = duration_ms("timeout", check.timeout) / 1_000
        self.timeout_s = 2 * self._limit_s + retry_delay_s + 10
        self._check, self._retry_delay_s = check, retry_delay_s
        self._severity = (FindingSeverity.INFO, True)

    def collect(self, context: CheckContext) -> CollectorResult:
        """Run the plugin, and return its result as one finding."""
        result = self._attempt()
        if _severity_of(result) > self._severity and not context.once:
            clock.sleep(self._retry_delay_s)
            result = min(self._attempt(), result, key=_severity_of)
        self._severity = _severity_of(result)
        return result

    def _attempt(self) -> CollectorResult:
        try:
            return CollectorResult((self._run(),))
        except CheckUnavailableError as error:
            if error.permission:
                raise
            # The plugin's own problem, if it had one, has not been seen to end.
            status = CollectorStatus(
                name=self.name, checks=(RESULT.id,), service=self.service, subject=self.subject
            )
            finding = no_result_finding(self._check, error.reason)
            return CollectorResult((finding,), unavailable=(status.because(error.limitation),))

    def _run(self) -> CheckFinding:
        check, user = self._check, self._user()
        try:
            done = HOST.run_plugin(check.run, user, self._limit_s)
        except TimeoutError:
            raise CheckUnavailableError(
                f"The plugin was killed after {check.timeout}",
                remedy="Raise its timeout if that is too short.",
            ) from None
        except PermissionError:
            who = check.user or ("this user" if user is None else "nobody")
            raise CheckUnavailableError(
                f"{who} cannot run {check.run[0]}",
                remedy="Correct its permissions, or set another user.",
            ) from None
        except OSError as error:
            raise CheckUnavailableError(f"The plugin cannot run: {error.strerror}.") from None
        text = (done.stdout.strip() or done.stderr).decode(errors="replace")
        return plugin_finding(check, done.returncode, parse_output(text))

    def _user(self) -> User | None:
        """Return the user to change to, or None if this process has no root to give up."""
        name, own = self._check.user, identity.own_uid()
        if not name:
            return None if own else NOBODY
        if (user := user_with_name(name)) is None or not user.uid:
            what = "does not exist" if user is None else "has the rights of root"
            raise CheckUnavailableError(f"The user {name} {what}", remedy="Name another user.")
        if own not in (0, user.uid):
            raise CheckUnavailableError(f"Only root can run a plugin as {name}.", "root")
        return user


def _severity_of(result: CollectorResult) -> tuple[FindingSeverity, bool]:
    """Rank a result. A plugin's own warning is worse than no result, because it can trigger an action."""
    return result.findings[0].severity, not result.unavailable
