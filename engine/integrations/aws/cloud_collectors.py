"""Passes the results of the shared poller to the checks."""

from collections.abc import Callable, Iterator, Mapping

from engine.integrations.aws.binding import AwsResource, by_region
from engine.integrations.aws.model import Key
from engine.integrations.aws.operations import Region
from engine.integrations.aws.poller import poller_of
from engine.integrations.aws.report import CHECK_IDS, SurveyReport
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, CollectorResult
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.walk.cloud import CloudCollector
from engine.observe.walk.model import Walk

Bindings = Callable[[], Mapping[str, AwsResource]]


class _RegionCollector(CloudCollector):
    checks = CHECK_IDS
    interval_s = deep_interval_s = 2.0
    timeout_s = 180.0

    def __init__(self, region: Region, bindings: Bindings) -> None:
        self.name = region.label
        self._region, self._bindings = region, bindings
        self._last: tuple[object, CollectorResult] = (None, CollectorResult())

    def collect(self, context: CheckContext) -> CollectorResult:
        if self._last[0] is None:
            poller_of(self._region).include(self._services())
        version, report = self._report()
        if version != self._last[0]:
            self._last = version, report.result()
        return self._last[1]

    def walk_now(self, target: str) -> list[Walk]:
        return self._report()[1].walks(target)

    def _services(self) -> Mapping[Key, str]:
        return by_region(self._bindings()).get(self._region, {})

    def _report(self) -> tuple[object, SurveyReport]:
        services = self._services()
        try:
            survey = poller_of(self._region).latest(services)
        except StateUnavailableError as error:
            raise CheckUnavailableError(str(error)) from None
        return (survey.at_ms, services), SurveyReport(survey, services)


def _collectors(bindings: Bindings) -> Iterator[CloudCollector]:
    return (_RegionCollector(it, bindings) for it in by_region(bindings()))


CLOUD_COLLECTORS = _collectors
