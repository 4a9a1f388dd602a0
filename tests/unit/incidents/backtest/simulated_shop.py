"""A simulated shop whose failures spread along its calls, with the disturbances of normal operation."""

import numpy as np

from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql import model
from engine.observe.telemetry.promql.model import PastFinding
from engine.reports.backtest.fleet_history import FleetHistory

MONDAY_S, STEP_S, DAY = 1_795_996_800, 60, 1_440
CALLS = {
    "front": {"checkout": 0.2, "catalog": 0.6, "search": 0.25},
    "checkout": {"orders": 0.8, "payments": 0.5},
    "search": {"catalog": 0.3},
    "orders": {},
    "payments": {},
    "catalog": {},
}
"""The calls that each service makes for one request. Callers come before their callees."""


def at_s(step):
    return float(MONDAY_S + step * STEP_S)


class Shop:
    """A shop with daily and weekly cycles. Tests change its arrays, which have one value a minute."""

    def __init__(self, days, seed=0, calls=CALLS):
        self.random, self.steps, self.calls = np.random.default_rng(seed), round(days * DAY), calls
        day = np.arange(self.steps) / DAY
        self.demand = (
            60 * (1 - 0.8 * np.cos(2 * np.pi * (day - 0.12))) * np.where(day % 7 < 5, 1, 0.6)
        )
        self.failing = {it: np.full(self.steps, 0.0005) for it in calls}
        self.seconds = {it: np.array(0.04 + 0.0002 * self.demand) for it in calls}
        self.scraped = {it: np.ones(self.steps, dtype=bool) for it in calls}
        self.findings, self.releases, self.starts = [], [], []

    def release(self, service, step, ref="v2"):
        """Release a service, which fails a few requests and is slow while it warms up."""
        self.releases.append(ChangeEvent(at_s(step), "deploy", ref, service))
        self.restart(service, step)
        self.failing[service][step : step + 3] += 0.03
        self.seconds[service][step : step + 5] *= 4

    def restart(self, service, step):
        self.starts.append(ChangeEvent(at_s(step), "start", "", service))

    def finding(self, check, service, first, last, severity=FindingSeverity.CRITICAL):
        found = CheckFinding(
            check=check,
            severity=severity,
            object=CheckedObject("host", service or "db-1"),
            summary=f"{check} at {service or 'db-1'}",
            service=service,
        )
        self.findings.append(PastFinding(found, at_s(first), at_s(last)))

    def add_routine(self):
        """Add a nightly job, a release every day, a marketing peak and scrape gaps."""
        services = list(self.calls)
        for day in range(self.steps // DAY):
            night = day * DAY + 120 + self.random.integers(5)
            self.seconds["orders"][night : night + 35] *= 6
            self.release(services[day % len(services)], day * DAY + 600 + 17 * day, f"1.{day}.0")
        peak = slice(self.steps // 2 + 1_100, self.steps // 2 + 1_220)
        self.demand[peak] *= 3
        for it in services:
            self.seconds[it][peak] *= 1.8
            self.scraped[it][DAY + 300 : DAY + 325] = False
        self.scraped["payments"][2 * DAY + 400 : 2 * DAY + 420] = False

    def measure(self):
        """Return the request rate, failing share and mean latency of each service."""
        rate = {it: np.zeros(self.steps) for it in self.calls} | {"front": self.demand}
        for caller, callees in self.calls.items():
            for callee, share in callees.items():
                rate[callee] = rate[callee] + share * rate[caller]
        failing, seconds = {}, {}
        for it, callees in reversed(self.calls.items()):
            failing[it] = np.minimum(
                1, self.failing[it] + sum(n * failing[c] for c, n in callees.items())
            )
            seconds[it] = self.seconds[it] + sum(n * seconds[c] for c, n in callees.items())
        return rate, failing, seconds

    def history(self, *, has_graph=True):
        rate, failing, seconds = self.measure()
        series = {}
        for it in self.calls:
            count = self.random.poisson(
                rate[it] * STEP_S * self.random.lognormal(0, 0.05, self.steps)
            )
            for metric, values in (
                (model.REQUESTS, count / STEP_S),
                (model.ERRORS, self.random.binomial(count, failing[it]) / STEP_S),
                (model.LATENCY, seconds[it] * self.random.lognormal(0, 0.1, self.steps)),
            ):
                series[it, metric] = np.where(self.scraped[it], values, np.nan).astype(np.float32)
            series[it, "up"] = self.scraped[it].astype(np.float32)
        return FleetHistory(
            MONDAY_S,
            STEP_S,
            series,
            tuple((a, b) for a, callees in self.calls.items() for b in callees if has_graph),
            frozenset({"front"} if has_graph else ()),
            frozenset({"postgres"}),
            tuple(self.findings),
            tuple(self.releases),
            tuple(self.starts),
        )
