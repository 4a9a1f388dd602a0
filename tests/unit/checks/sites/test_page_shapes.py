"""An error page differs from the usual page in another way than new content or a redesign does."""

import random
import time
from string import ascii_lowercase

import pytest

from engine.observe.checks.sites.error_pages import MAX_BODY_BYTES, is_error_page
from engine.observe.checks.sites.page_shapes import PageChange, compare_shapes, shape_of


def page(title="Tennis club", parts=26, items=12, prefix="box", sheet="club"):
    layout = "".join(f'<div class="{prefix}-{it}">Courts and times</div>' for it in ascii_lowercase[:parts])  # fmt: skip
    item = "".join(f'<span class="news-{it}">Result</span>' for it in ascii_lowercase[:20])
    head = f'<title>{title}</title><link rel="stylesheet" href="/{sheet}.css?v={items}">'
    return f"<html><head>{head}</head><body>{layout}{item * items}</body></html>".encode()


NOTICE = b"<html><head><title>Hoppla</title></head><body><h1>Bitte warten</h1></body></html>"
REDESIGN = page("Play tennis", parts=5, items=0, prefix="tile", sheet="new")
INSTALLER = page("First steps", prefix="field")


def change(before, after, kind="text/html", path="/"):
    return compare_shapes(shape_of(before.lower(), kind, "/"), shape_of(after.lower(), kind, path))


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (NOTICE, PageChange.COLLAPSED),
        (b"no connection", PageChange.COLLAPSED),
        (page(parts=8, items=0), PageChange.COLLAPSED),
        (INSTALLER, PageChange.REPLACED),
        (REDESIGN, PageChange.REDESIGNED),
        (b'<title>Tennis club</title><script src="/app.js"></script>', PageChange.REDESIGNED),
        (page(prefix="tile", items=4), PageChange.NONE),
        (page("Tennis club: 3 new results"), PageChange.NONE),
    ],
    ids=range(8),
)
def test_the_kind_of_a_change(body, expected):
    assert change(page(), body) is expected


def test_new_content_is_never_a_collapse():
    rng = random.Random(3)
    for _ in range(100):
        after = page(f"News {rng.randrange(9)}", rng.randint(20, 26), rng.randrange(6))
        assert change(page(items=rng.randint(3, 30)), after) is not PageChange.COLLAPSED


def test_a_new_redirect_to_a_small_page_is_no_collapse():
    assert change(page(), NOTICE, path="/login") is PageChange.REPLACED


def test_json_changes_only_with_all_of_its_keys():
    usual = b'{"courts": [{"name": "a"}]}'
    assert not change(usual, b'{"courts": []}', "application/json")
    assert change(usual, b'{"fehler": 1}', "application/json") is PageChange.REPLACED


@pytest.mark.parametrize("part", [b"<", b"<a ", b"<a>", b" ", b"warning: \n", b"<a class=a"])
def test_a_hostile_page_takes_linear_time(part):
    body, began_s = part * (MAX_BODY_BYTES // len(part)), time.thread_time()
    shape_of(body, "text/html", "/")
    assert not is_error_page(body, "text/html")
    assert time.thread_time() - began_s < 10
