"""How nginx logs that it cannot open a file of passwords. No I/O."""

import re

from engine.observe.walk.logins import LoginError

LOGIN_ERROR = LoginError(
    re.compile(
        r'open\(\) "(?P<file>[^"]+)" failed \([^)]+\), client: [^,]+, '
        r'server: (?P<server>[^,]*), request: "(?P<method>\w+) (?P<path>[^ ?]+)'
    ),
    names_request=True,
)
