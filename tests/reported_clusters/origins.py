"""The collections of reports, oldest first, and how each was sampled.

All were assembled and labelled without knowledge of the rules. Long threads were read in excerpts.
Missing details have the usual value for the state (exit code 1, one restart). Objects that the
workloads refer to come from the report or from published manifests and charts. A collection whose
searches were reworded is not an unbiased sample of failures.
"""

from enum import StrEnum, auto

from tests.reported_clusters.objects import Report, Thing, report


class Collection(StrEnum):
    FIRST = auto()
    """Pods that crash, do not start, are not ready, or lack a dependency."""
    LATER = auto()
    """More reports like ``FIRST``, and clusters in which every pod runs."""
    NEWEST = auto()
    """Three reports from each of ten common searches, regardless of difficulty."""
    WORKDAY_KNOWN = auto()
    """Three reports from each of twelve on-call searches: the training half, chosen by link hash."""
    WORKDAY_JUDGES = auto()
    """The half that ``WORKDAY_KNOWN`` leaves out, which was the test set for earlier rules."""
    NIGHTSHIFT_KNOWN = auto()
    """Reports with a confirmed cause from common searches, whose link hash starts with an even digit."""
    NIGHTSHIFT_JUDGES = auto()
    """Like ``NIGHTSHIFT_KNOWN`` but with an odd digit. This was the test set for earlier rules."""
    MORNINGS = auto()
    """Two reports for each of twelve common questions. Searches with too few results were narrowed."""
    AFTERNOONS = auto()
    """Two reports for each of twelve common searches, regardless of difficulty.

    Half were found only by reworded searches.
    """
    EVENINGS = auto()
    """Reports that are among the first results of their search with a confirmed cause."""
    WEEKDAYS = auto()
    """Two reports from each of ten common searches."""
    WEEKENDS = auto()
    """Two reports from each of ten common or narrowed searches. Some only paraphrase their events."""
    HOLIDAYS = auto()
    """Two reports for each of ten searches about software that runs in clusters.

    The original searches found four. Reworded searches, some naming a suspected cause, found the rest.
    """
    AUTUMN = auto()
    """Two reports from each of nine searches.

    The searches were "pods crashloopbackoff after install", "errimagepull", "failedscheduling",
    "oomkilled", "deployment exceeded its progress deadline", "configmap not found", "liveness probe
    failed connection refused", "cronjob or job pods error" and "forbidden user
    system:serviceaccount". They found six reports. Reworded searches, some naming a kind of cause,
    found twelve.
    """
    WINTER = auto()
    """Two reports for each of nine searches about volumes, nodes and disks.

    The original searches found one. Reworded searches, some naming a suspected cause, found the rest.
    """
    SOLSTICE = auto()
    """Two reports for each of nine pod symptoms.

    Searching for the symptom alone found twelve. Six came from searches that named a suspected
    cause, or turned up next to another report: two about a missing key or Secret in a volume, the
    web page without an image, two about a lost node, and the scanner without its password.
    """
    EQUINOX = auto()
    """Two reports for each of nine searches for a recent action, such as an upgrade.

    Searches that named a suspected cause or its fix found the six about new nodes, new installs and
    other namespaces, and the one about an operator blocked by a security policy.
    """
    MIDNIGHT = auto()
    """Two reports for each of nine programs that are down.

    Most searches were reworded until they found threads whose end was readable, and some named a
    suspected cause.
    """
    MONDAY = auto()
    """Two reports for each of eight pod symptoms, worded differently from ``SOLSTICE``.

    There is also one each about pods and init containers that never finish. All came from searches
    that named a suspected cause or its fix, or turned up next to such a result.
    """
    TUESDAY = auto()
    """Two reports for each of eight searches for a recent action, and one for each of two more.

    All ten searches also named a symptom. Seven (releases, rollouts, more pods, new installs,
    removed charts, operators, slow starts) named a suspected cause or its fix.
    """
    FRIDAY = auto()
    """Like ``MIDNIGHT``, for nine other programs."""

    def report(self, path: str, at_fault: str | tuple[str, ...], *parts: list[Thing]) -> Report:
        """Create a report in this collection."""
        return report(path, at_fault, *parts)._replace(collection=self)


JUDGING = frozenset({Collection.MONDAY, Collection.TUESDAY, Collection.FRIDAY})
"""The held-out collections, which were evaluated before any author of the rules had seen them.

A second model, which did not know the rules either, changed none of their labels. The other
collections tested earlier rules and were used to write the current ones.
"""
