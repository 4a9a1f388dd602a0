"""Finds the pages to which a page's navigation links. No I/O.

Crawlers and prefetching browsers follow such links unasked, so a site cannot let them act on a GET.
"""

import re
import zlib
from collections.abc import Collection

MAX_LINKS, MAX_MENUS, MAX_MENU_BYTES = 64, 8, 64 << 10
_MENU_START = re.compile(rb"<nav[\s>]")
_LINK = re.compile(rb"<a\s([^<>]{1,1000})>")
_TARGET = re.compile(rb"""(?:^|\s)href=["']?(?:https?://([\w.-]+))?(/[\w./-]*)(?:["'\s]|$)""")
_CONTROL = re.compile(
    rb"nofollow|btn|button|(?:^|\s)(?:download|on[a-z]+|(?:data-)?hx-[\w-]+"
    rb"|data-[\w-]*(?:method|confirm|remote|action|prefetch))(?:[=\s]|$)"
)
"""Marks a link that works as a button, or that the site keeps from being followed unasked."""
_ACTION_NAMES = """abmelden accept activate add approve buy cancel checkout claim clear close confirm
create cron delete deploy disable download draw enable exit export flush generate import join leave
like lock logoff logout new next off on open order out pay ping print publish purge random reboot
refresh reload remove renew reset restart run send signout start stop submit subscribe switch sync
toggle trigger unlock unsubscribe update upvote vote"""
_ACTIONS = frozenset(_ACTION_NAMES.split())


def menu_of(text: bytes, host_names: Collection[str]) -> frozenset[int]:
    """Return a checksum for each plain link to its own site in the ``nav`` of a ``page_text``."""
    found: list[int] = []
    for start in list(_MENU_START.finditer(text))[:MAX_MENUS]:
        menu, end, _ = text[start.end() : start.end() + MAX_MENU_BYTES].partition(b"</nav>")
        for attributes in _LINK.findall(menu) if end else ():
            target = _TARGET.search(attributes)
            if target is None or _CONTROL.search(attributes):
                continue
            if not target[1] or target[1].decode() in host_names:
                found.append(zlib.crc32(target[2]))
    return frozenset(found[:MAX_LINKS])


def is_in_menu(path: str, menu: Collection[int]) -> bool:
    """Check whether ``menu`` links to ``path``, and the path names no action."""
    if not _ACTIONS.isdisjoint(re.findall(r"[a-z]+", path.lower())):
        return False
    return zlib.crc32(path.lower().encode(errors="replace")) in menu
