"""How Apache logs that it cannot open a file of passwords. No I/O."""

import re

from engine.observe.walk.logins import LoginError

LOGIN_ERROR = LoginError(re.compile(r"AH\d+: Could not open (?:password|group) file"))
