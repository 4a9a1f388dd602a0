"""Decides whether the user has agreed that fixes end a database's sessions. No I/O."""

from collections.abc import Callable

import msgspec


class SessionConsent(msgspec.Struct, frozen=True, kw_only=True):
    """What the user has stored about ending the sessions of one database."""

    setting: bool | None = None
    """The value of ``end_sessions``, which overrides everything else."""
    answer: bool | None = None
    """The answer to the question of ``connect``."""
    account: str = ""
    """The monitoring account, if there is one."""

    def is_given(self, was_granted: Callable[[str], bool]) -> bool:
        """Check whether fixes may end sessions, whichever login the monitor uses at the moment.

        ``was_granted`` checks whether an account was given this very right, as opposed to having
        all rights. Revoking the right or dropping the account therefore withdraws the consent.
        """
        if self.setting is not None:
            return self.setting
        return self.answer is not False and bool(self.account) and was_granted(self.account)

    def remedy(self, service: str, grant: str, *, is_able: bool) -> str:
        """Return the steps that allow the fixes. ``is_able`` is whether the login could end sessions."""
        setting = (
            f"set end_sessions = true in [checks.datastore.{service}] and restart the instance"
        )
        if is_able:
            return f"{setting}."
        is_refused = (self.answer if self.setting is None else self.setting) is False
        return f"{setting}, and run: {grant}" if is_refused else f"run: {grant}"
