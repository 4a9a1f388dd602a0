"""A cleanup deletes without approval only caches, and copies that are about to expire."""

import pytest

from engine.observe.checks.host.cleanup import Category, ListedFile, choose_listings
from engine.observe.checks.host.disks import Filesystem, Mount
from engine.observe.checks.host.rotation import is_about_to_expire, parse_policies


@pytest.mark.parametrize(
    ("options", "suffix", "age_days", "is_soon"),
    [
        ("daily;rotate 14", ".14", 14, True),
        ("daily;rotate 14", ".8", 8, True),
        ("daily;rotate 14", ".7", 7, False),
        ("daily;rotate 4", ".1", 1, False),
        ("weekly;rotate 52", ".52", 364, True),
        ("weekly;rotate 52", ".50", 350, False),
        ("monthly;rotate 12", ".12", 365, False),
        ("daily;rotate 14;size 1G", ".14", 14, False),
        ("rotate 14", ".14", 14, False),
        ("daily;rotate 90;dateext", "-20260101", 85, True),
        ("daily;rotate 90;dateext", "-20260101", 30, False),
        ("monthly;rotate 12;maxage 60", ".2", 58, True),
    ],
)
def test_a_copy_is_about_to_expire_in_its_last_week(options, suffix, age_days, is_soon):
    text = "/logs/crm.log {\n" + options.replace(";", "\n") + "\n}\n"
    policies = parse_policies("", lambda _: [text])
    assert is_about_to_expire(f"/logs/crm.log{suffix}", age_days, policies) is is_soon


def cleanups(expiring_mib, category):
    disk = Filesystem(
        mount=Mount("8:1", "/logs", "ext4", is_writable=True, is_frozen=False),
        total_bytes=1_000 << 20,
        free_bytes=0,
    )
    found = {category: [ListedFile(1, "/logs/kept.log.1", 300 << 20)]}
    expiring = ListedFile(2, "/logs/crm.log.9", expiring_mib << 20, is_expiring=True)
    found.setdefault(Category.ROTATED_LOGS, []).append(expiring)
    return [listing.reading() for listing in choose_listings(disk, 0, found)]


@pytest.mark.parametrize("category", [Category.ROTATED_LOGS, Category.JOURNAL])
def test_kept_records_are_listed_only_if_expiring_copies_are_not_enough(category):
    (enough,) = cleanups(200, category)
    assert (enough.count, enough.is_expendable) == (1, True)
    assert not cleanups(1, category)[-1].is_expendable


def test_a_cache_is_expendable():
    assert cleanups(1, Category.PACKAGE_CACHE)[0].is_expendable
