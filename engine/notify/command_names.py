"""Replaces ``main.py`` with the installed program name in the commands in notifications. No I/O.

The source code writes ``main.py``, which does not exist in an installed copy.
"""

import re

from msgspec.structs import replace

from engine.core import installation
from engine.notify.message import NotificationMessage

__all__ = ["with_program_name"]

_COMMANDS = "ask|console|doctor|engine|fleet|incident|join|place|resume|tell|thaw|trust|verify"
_CALL = re.compile(rf"(?<![\w./-])main\.py(?= (?:{_COMMANDS})\b)")


def with_program_name(message: NotificationMessage) -> NotificationMessage:
    """Replace ``main.py`` in a message's commands with the installed program name.

    Quoted log text is not changed.
    """
    facts = (it if it.is_log_text else replace(it, words=_named(it.words)) for it in message.facts)
    alarm = message.alarm and replace(message.alarm, remedy=_named(message.alarm.remedy))
    return replace(message, facts=tuple(facts), do=_named(message.do), alarm=alarm)


def _named(text: str) -> str:
    return _CALL.sub(installation.COMMAND, text)
