"""Filtering of telemetry by its environment label, such as production or staging. No I/O."""

import re
from collections.abc import Iterable, Mapping

_ENVIRONMENT = (
    *("deployment.environment.name", "deployment.environment"),
    *("deployment_environment_name", "deployment_environment"),
    *("exported_environment", "exported_env", "environment", "env"),
)
"""The most reliable first: Prometheus renames a metric's own label when it adds the scrape target's."""
_CLUSTER = ("cluster", "cluster_name", "k8s.cluster.name", "k8s_cluster_name")
LABELS = frozenset({*_ENVIRONMENT, *_CLUSTER})
MAX_VALUE = 100
_PRODUCTION = "production"
_SYNONYMS = {
    **dict.fromkeys(("prod", "prd", "live"), _PRODUCTION),
    **dict.fromkeys(("stage", "stg"), "staging"),
    **dict.fromkeys(("dev", "develop"), "development"),
    **dict.fromkeys(("testing", "tst"), "test"),
}
_NON_PRODUCTION = frozenset(
    {"staging", "development", "test", "qa", "uat", "sandbox", "preview", "preprod", "nonprod"}
)
_NEGATED = re.compile(r"(pre|non)[-_. ]?(?:production|prod|prd)")
_WORD = re.compile(r"[^\W\d_]+|\d+")


def _words(name: str) -> frozenset[str]:
    found: list[str] = _WORD.findall(_NEGATED.sub(r"\1prod", name.casefold()))
    return frozenset(_SYNONYMS.get(it, it) for it in found)


def _is_same(one: frozenset[str], other: frozenset[str]) -> bool:
    """Check whether two environment names match, allowing extra detail (``prod-eu``, ``production``)."""
    return (one <= other or other <= one) and _NON_PRODUCTION.isdisjoint(one ^ other)


def _label_of(labels: Mapping[str, str]) -> tuple[str, frozenset[str]]:
    """Return the label that names the environment, as ``env='staging'``, and the words of its value."""
    for key in (*_ENVIRONMENT, *_CLUSTER):
        if key not in labels:
            continue
        words = _words(value := labels[key][:MAX_VALUE])
        # Most cluster labels name a region, a database or a proxy's upstream.
        is_environment = key in _ENVIRONMENT or _PRODUCTION in words or words & _NON_PRODUCTION
        if words and is_environment:
            return f"{key}={value!r}", words
    return "", frozenset()


class EnvironmentFilter:
    """Separates the telemetry of the monitored environment, such as production, from that of others."""

    def __init__(self, own: str | Iterable[str] = ()) -> None:
        """Keep only the telemetry of the named environments. If none are named, keep all telemetry."""
        self._names = (own,) if isinstance(own, str) else tuple(own)
        self._own = [_words(it) for it in self._names]

    def objection(self, labels: Mapping[str, str]) -> str:
        """Return why telemetry with ``labels`` is left out, or "" if it is kept."""
        if not self._own:
            return ""
        label, words = _label_of(labels)
        if not label or any(_is_same(words, it) for it in self._own):
            return ""
        own = ", ".join(map(repr, self._names))
        return (
            f"the telemetry is from another environment ({label}); the setting environment is {own}"
        )

    def warning(self, service: str, labels: Mapping[str, str]) -> str:
        """Return a warning if ``labels`` name a non-production environment and no filter is set.

        Without the ``environment`` setting, such telemetry counts for ``service``. Otherwise return "".
        """
        if self._own:
            return ""
        label, words = _label_of(labels)
        if words.isdisjoint(_NON_PRODUCTION):
            return ""
        return (
            f"telemetry with {label} is counted for {service}. Set the environment that "
            'you monitor at the top of the settings, such as environment = "production"'
        )
