"""Compares a page with its usual title, size and structure. No text of a page is kept. No I/O.

An error page has lost what the page had, and brings little of its own. New content keeps the
layout, and a redesign replaces it.
"""

import re
import zlib
from collections import Counter
from collections.abc import Collection, Iterable
from enum import StrEnum

import msgspec
from msgspec.structs import replace

from engine.observe.checks.sites.menus import menu_of

MAX_TAGS, MAX_PARTS = 20_000, 256
MAX_LAYOUT_REPEATS = 2
"""An element that occurs more often belongs to a list, which may become empty."""
MIN_LOST_PARTS, MIN_LOST_SHARE = 12, 1 / 3
MAX_NOTICE_TAGS, MAX_NOTICE_BYTES = 40, 600
"""The limits for the elements and the visible text of a page that is only a notice."""
MAX_NOTICE_PARTS = 12
"""A page that keeps more of the usual layout is no notice. Any two documents share some elements."""
MAX_SHELL_BYTES = 150
"""A page with a script and less visible text is rendered in the browser."""
_TAG = re.compile(rb"<([a-z][a-z\d-]{0,40}+)([^<>]*+)>([^<]*+)")
_CLASS = re.compile(rb"""\sclass=["']?([a-z_-]{1,60})""")
_SOURCE = re.compile(rb"""\s(?:src|href)=["']?([^\s"'?]{1,300})""")
_JSON_KEY = re.compile(rb'"([a-z_]{1,40})"\s?:')
_INVISIBLE = (b"script", b"style", b"title", b"noscript")


class PageChange(StrEnum):
    """How a page differs from its usual shape."""

    NONE = ""
    REDESIGNED = "redesigned"
    """It is another page, with style sheets or scripts of its own."""
    REPLACED = "replaced"
    """It is another page, which may be an error or intended."""
    COLLAPSED = "collapsed"
    """Much of it is gone, and nothing has taken its place."""


class PageShape(msgspec.Struct, frozen=True, omit_defaults=True):
    """The measures of one response. Names and texts are checksums."""

    size: int = 0
    path: int = 0
    """Where the redirects have led."""
    title: int = 0
    tags: int = 0
    text_size: int = 0
    layout: frozenset[int] = frozenset()
    """The kinds of element, by tag and first class, that are in no list. For JSON, the keys."""
    repeated: frozenset[int] = frozenset()
    assets: frozenset[int] = frozenset()
    has_script: bool = False
    menu: frozenset[int] = frozenset()
    """The pages to which its navigation links."""


def shape_of(
    text: bytes, content_type: str, path: str, host_names: Collection[str] = ()
) -> PageShape:
    """Measure the ``page_text`` of a response from the site with these ``host_names``."""
    shape = PageShape(len(text), zlib.crc32(path.encode(errors="replace")), text_size=len(text))
    if "json" in content_type.lower():
        return replace(shape, layout=_checksums(_JSON_KEY.findall(text)))
    tags: list[tuple[bytes, bytes, bytes]] = _TAG.findall(text)[:MAX_TAGS]
    if not tags:
        return shape
    kinds = Counter(b".".join((name, *_CLASS.findall(rest)[:1])) for name, rest, _ in tags)
    scripts = [it for name, rest, _ in tags if name == b"script" for it in _SOURCE.findall(rest)]
    styles = (it for _, rest, _ in tags if b"stylesheet" in rest for it in _SOURCE.findall(rest))
    return replace(
        shape,
        title=zlib.crc32(next((it.strip() for name, _, it in tags if name == b"title"), b"")),
        tags=len(tags),
        text_size=sum(len(it.strip()) for name, _, it in tags if name not in _INVISIBLE),
        layout=_checksums(it for it, count in kinds.items() if count <= MAX_LAYOUT_REPEATS),
        repeated=_checksums(it for it, count in kinds.items() if count > MAX_LAYOUT_REPEATS),
        assets=_checksums((*scripts, *styles)),
        has_script=bool(scripts),
        menu=menu_of(text, host_names),
    )


def _checksums(names: Iterable[bytes]) -> frozenset[int]:
    return frozenset(sorted(set(map(zlib.crc32, names)))[:MAX_PARTS])


def compare_shapes(usual: PageShape, page: PageShape) -> PageChange:
    """Return how ``page`` differs from the ``usual`` one."""
    before, after = usual.layout | usual.repeated, page.layout | page.repeated
    if not (usual.tags or page.tags):
        return PageChange.REPLACED if before and after and not before & after else PageChange.NONE
    lost, is_renamed = len(usual.layout - after), page.title != usual.title
    is_stripped = (
        3 * page.size <= 2 * usual.size
        and lost >= max(MIN_LOST_PARTS, MIN_LOST_SHARE * len(usual.layout))
        and 2 * len(after - before) <= len(before - after)
    )
    is_notice = (
        page.tags <= MAX_NOTICE_TAGS
        and len(usual.layout & after) <= MAX_NOTICE_PARTS
        and page.text_size <= min(MAX_NOTICE_BYTES, usual.text_size // 3)
        and 2 * page.size <= usual.size
    )
    is_rebuilt = 3 * len(before & after) <= 2 * len(before | after)
    if not (
        is_stripped or is_notice or (is_renamed and (is_rebuilt or 2 * page.size < usual.size))
    ):
        return PageChange.NONE
    is_shell = page.has_script and page.text_size < MAX_SHELL_BYTES and not is_renamed
    if page.assets - usual.assets or is_shell:
        return PageChange.REDESIGNED
    has_collapsed = page.path == usual.path and (is_stripped or (is_notice and is_renamed))
    return PageChange.COLLAPSED if has_collapsed else PageChange.REPLACED


def updated_shape(usual: PageShape | None, page: PageShape) -> PageShape:
    """Return the usual shape after one more good ``page``. Its size grows by at most 1 % each time."""
    return replace(page, size=min(page.size, usual.size * 101 // 100 + 1)) if usual else page
