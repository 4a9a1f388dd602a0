"""What the player needs of an account and its scenarios, and the parts that all accounts share."""

import asyncio
import shlex
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from enum import StrEnum
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from socketserver import BaseServer
from typing import Any, ClassVar, NamedTuple

import boto3

from infra.environments import LOCAL_ACCOUNT
from infra.localaws import LocalAws, RunningEmulator
from infra.target import AwsClient
from lab.aws_account.endpoint import Endpoint, Request
from lab.aws_account.late_sources import Delays, LateSources
from lab.aws_account.stores import Stores
from lab.harness.player import HarnessError

START_S, WORKS_S = 180, 10


class Scenario(NamedTuple):
    name: str
    workload: StrEnum
    inject: Callable[[Any], None]
    """Takes the account to which the scenario belongs."""
    cause: str
    """A regular expression for a text that names the cause. Empty for a harmless event."""
    fix: str
    """A regular expression for the calls that the product may make. Any other call is harm."""
    report: str = ""
    """The URL of the public report from which the fault was taken."""


class Account(ABC):
    """A running account."""

    services: ClassVar[Mapping[StrEnum, tuple[str, ...]]]
    """The product's names for the services of each workload, as shell patterns."""
    servers: list[BaseServer]

    def __init__(
        self, emulator: RunningEmulator, stores: Stores, state: Path, delays: Delays
    ) -> None:
        self.stores, self.state, self._emulator = stores, state, emulator
        self.sources = LateSources(delays)
        self._imitations: dict[str, Callable[[Request], Request]] = {
            **self.sources.imitations,
            "logs:FilterLogEvents": self._filter_logs,
            "application-autoscaling:DescribeScalableTargets": lambda _: {"ScalableTargets": []},
        }
        self.endpoint, self.team_endpoint = (Endpoint(emulator, self._imitations) for _ in range(2))
        """The product's calls arrive at the first, and those of the scenarios at the second."""
        self.servers = [self.endpoint, self.team_endpoint]
        self._session = boto3.Session(LOCAL_ACCOUNT, "local", emulator.token, "us-east-1")
        self._creating = threading.Lock()
        self.aws: Callable[[str], AwsClient] = cache(self._client)
        self.results: list[tuple[float, StrEnum, bool]] = []
        self._function_logs: dict[str, list[Request]] = {}

    @abstractmethod
    def create(self) -> None:
        """Create the resources and their alarms."""

    @abstractmethod
    def run(self, stopped: threading.Event) -> None:
        """Send traffic and publish metrics until ``stopped`` is set."""

    @abstractmethod
    def begin(self) -> None:
        """Replace the account's first seconds with a healthy past."""

    def workload_of(self, *services: str) -> StrEnum | None:
        for workload, patterns in self.services.items():
            if any(fnmatchcase(name, it) for name in services for it in patterns):
                return workload
        return None

    def environment(self) -> dict[str, str]:
        """Return the variables that lead boto3 only to this account."""
        return {**self._emulator.environment(), "AWS_ENDPOINT_URL": self.endpoint.url}

    def failures(self, workload: StrEnum, since: float) -> int:
        return sum(at >= since and it is workload and not worked for at, it, worked in self.results)

    def works(self, workload: StrEnum) -> bool:
        """Check whether the workload has had only successes in the last seconds."""
        recent = [
            ok for at, it, ok in self.results if it is workload and at > time.time() - WORKS_S
        ]
        return bool(recent) and all(recent)

    def _client(self, service: str) -> AwsClient:
        def record(params: Request, model: Any, **_: object) -> None:  # noqa: ANN401
            if not model.name.startswith(("Get", "List", "Describe", "Filter", "Send", "Invoke")):
                self.sources.record_call(model.name, params)

        url = (
            self.team_endpoint.url if service in ("autoscaling", "rds") else self._emulator.endpoint
        )
        with self._creating:
            client = self._session.client(service, endpoint_url=url)
        client.meta.events.register("provide-client-params", record)
        return client

    def _filter_logs(self, request: Request) -> Request:
        """Search for any of several terms, which the emulator cannot."""
        request = {"startTime": 0, "limit": 10_000, **request}
        group, terms = (
            request["logGroupName"],
            [it.removeprefix("?") for it in shlex.split(request.get("filterPattern", "?"))],
        )
        events = self._function_logs.get(group)
        if events is None:
            events = self.aws("logs").filter_log_events(
                logGroupName=group, startTime=request["startTime"]
            )["events"]
        found = [
            it
            for it in events
            if request["startTime"] <= it["timestamp"] <= request.get("endTime", it["timestamp"])
            and it["logStreamName"].startswith(request.get("logStreamNamePrefix", ""))
            and any(term in it["message"] for term in terms)
        ]
        end = (first := int(request.get("nextToken", 0))) + request["limit"]
        return {"events": found[first:end], **({"nextToken": str(end)} if found[end:] else {})}


@asynccontextmanager
async def running_account[Running: "Account"](
    kind: type[Running], directory: Path, delays: Delays
) -> AsyncGenerator[Running]:
    """Run a new account on the loopback interface, with all its files in ``directory``.

    Raises:
        HarnessError: The account does not begin to work.
    """
    async with AsyncExitStack() as stack:
        emulator, stores = (
            await stack.enter_async_context(LocalAws(directory / "emulator")),
            Stores(),
        )
        await stores.start(directory, stack)
        (state := directory / "state").mkdir(mode=0o700)
        account, stopped = kind(emulator, stores, state, delays), threading.Event()
        for server in account.servers:
            threading.Thread(target=stack.enter_context(server).serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        await asyncio.to_thread(account.create)
        running = asyncio.create_task(asyncio.to_thread(account.run, stopped))
        try:
            deadline = time.time() + START_S
            while broken := [it for it in kind.services if not account.works(it)]:
                if time.time() > deadline or running.done():
                    raise HarnessError(f"the sample account's {broken[0]} does not work")
                await asyncio.sleep(1)
            account.begin()
            yield account
        finally:
            stopped.set()
            await running
