"""Explains why a proxy has no route to a container, or uses a wrong address for it. No I/O."""

import re
import shlex
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace

from engine.core.integrations import ExtensionPoint
from engine.core.lifecycle import ContainerHealth
from engine.core.net.host_names import is_address
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.model import Check, CheckedObject
from engine.observe.checks.sites import catalogue, walk_causes
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.model import PortState
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.model import Address, LabelProblem, ProxyConfig
from engine.observe.topology.reachable import serving_route
from engine.observe.walk.addresses import parsed
from engine.observe.walk.container_causes import absence, label_text, set_in
from engine.observe.walk.container_links import ContainerLinks
from engine.observe.walk.errors import LoggedError, decisive_error, quoted
from engine.observe.walk.inquiry import Inquiry
from engine.observe.walk.model import (
    NEW_S,
    Cause,
    PathProblem,
    Response,
    Step,
    StepResult,
    System,
    WalkedService,
)
from engine.observe.walk.paths import path_cause
from engine.observe.walk.waits import connecting_to

_WITHOUT_ROUTE, _UNREACHED = (404, 503), (0, 502, 504)
_READY = (ContainerHealth.NONE, ContainerHealth.HEALTHY)


class CachedAddress(NamedTuple):
    """The traits of a proxy that looks up its backends only when it loads its configuration."""

    pattern: re.Pattern[str]
    """Finds the ``IP:PORT`` and the site's name in the error of a failed request."""
    reload: tuple[str, ...]
    """The command that reloads it, without the main file of its configuration."""

    advice: str


CACHED_ADDRESSES = ExtensionPoint[CachedAddress]("cached_address")


class ContainerRoutes:
    """The containers to which a proxy should pass the requests for one page."""

    def __init__(
        self,
        page: PageTarget,
        services: Mapping[str, WalkedService],
        system: System,
        *,
        has_worked: bool = True,
    ) -> None:
        self._system, self._links = system, ContainerLinks(services, system)
        if page.route and page.route.inner_proxy:
            outer = [it for it in page.site.routes if not it.inner_proxy]
            page = page._replace(route=serving_route(outer, page.path))
        site, route = page.site, page.route
        self._config = system.proxy_config(site.proxy) if self._links.records else ProxyConfig()
        names = {*site.host_names, *site.name_patterns}
        self._routes = [
            (it, record)
            for it in self._config.labelled_routes
            if route
            and it.path == route.path
            and (names & set(it.hosts) or not (names or it.hosts))
            if site.address and site.address.port in it.ports
            if (record := self._links.named(it.container))
        ]
        since_s = max((it.read_s for it in services.values()), default=0) - NEW_S
        self.may_be_unpublished = not has_worked and all(
            max(it.created_s, it.finished_s) < since_s
            and (not it.id or (own.problem and own.problem.may_be_intended))
            for own, it in self._routes
        )
        """Whether the site may lack its route on purpose, because nothing shows that it ever had one."""
        self.page = page
        """The page with the present addresses of its containers, which may be newer than the map."""
        if route and (
            upstreams := tuple(dict.fromkeys(at for it, _ in self._routes for at in it.upstreams))
        ):
            self.page = page._replace(route=replace(route, upstreams=upstreams))

    def is_missing(self, status: int) -> bool:
        """Check whether the proxy itself has answered with ``status``, because it has no route."""
        usable = (
            it.is_running and it.health in _READY and not route.problem
            for route, it in self._routes
        )
        return (
            status in _WITHOUT_ROUTE
            and bool(self._routes)
            and (not any(usable) or self._closed_socket() is not None)
        )

    def _closed_socket(self) -> Cause | None:
        """Return why the proxy cannot open the socket from which it reads the labels."""
        proxy, path = self.page.site.proxy, self._config.label_socket
        tests = (self._system.test_path(proxy, path, writes=it) for it in (False, True) if path)
        test = next((it for it in tests if it and it.problem), None)
        if test is None:
            return None
        # A socket is usually mounted read-only, which does not prevent a connection.
        if test.problem is not PathProblem.MISSING and not self._system.connect(
            proxy, Address(path=path)
        ):
            return None
        if test.problem is PathProblem.READ_ONLY:
            test = test._replace(problem=PathProblem.NOT_WRITTEN)
        cause = path_cause(proxy, test, is_tied=True, is_socket=True)
        if cause.check == walk_causes.RUNTIME_PATH.id:  # A restart does not create this path.
            cause = replace(cause, check=catalogue.MISSING_PATH.id)
        if own := self._links.network_of(proxy):
            cause = replace(cause, next_command="")
        return cause.with_evidence(
            f"Without {path}, it reads no labels and has no routes to containers.",
            set_in(own, "volumes" if test.problem is PathProblem.MISSING else "user")
            if own
            else "",
        )

    def closed_port(self) -> Cause | None:
        """Return why the machine's web port does not lead to the proxy's container."""
        site, own = self.page.site, self._links.network_of(self.page.site.proxy)
        if own is None or site.address is None or not site.port_problem:
            return None
        pairs = ", ".join(sorted({f"{at.port}:{to}" for at, to in own.published.items()})[:8])
        text = f"{own.name} publishes {pairs or 'no port'}, and nothing listens on port {site.web_port} of the machine."
        if is_dead := site.port_state is PortState.DEAD_END:
            is_inner = site.address in (self._system.listeners_in(own.pid) or ())
            where = str(site.address) if is_inner else f"port {site.address.port}"
            text = f"{own.name} publishes {pairs}, but serves its sites on {where}."
        subject = CheckedObject("address", f"{own.name}:{site.web_port}")
        cause = self._cause(catalogue.WRONG_ADDRESS, subject, text, own)
        return replace(cause, is_confirmed=is_dead).with_evidence(set_in(own, "ports"))

    def judged(self, response: Response) -> Response:
        """Count a missing route as a failure. No application has logged anything about that request."""
        is_missing = self.is_missing(response.result.status) and not self.may_be_unpublished
        return (
            Response(response.result._replace(is_failure=True), {}, {}) if is_missing else response
        )

    def why_missing(self, inquiry: Inquiry) -> Cause | None:
        """Explain a missing route by its container's state, its labels or its health check."""
        route, record = max(self._routes, key=lambda it: (it[1].is_running, it[1].created_s))
        site, service = self.page.site, self._links.service_of(record)
        if closed := self._closed_socket():
            inquiry.steps.append(
                Step(f"{site.proxy} → {self._config.label_socket}", StepResult.FAILED)
            )
            return closed
        state = f"is {record.health}" if record.is_running else record.state
        problem = route.problem if record.addresses else None
        detail = f"it rejects a label of {record.name}" if problem else f"{record.name} {state}"
        inquiry.steps.append(
            Step(f"{site.proxy} has no route for {site.name}", StepResult.FAILED, detail)
        )
        if problem:
            return self._wrong_label(record, problem)
        if not record.is_running:
            return (
                inquiry.ask(service.name)
                if service
                else replace(absence(record), services=(site.proxy,))
            )
        deeper = None
        if service and not record.is_check_broken:
            failing = [it for it in route.upstreams[:1] if inquiry.connect(site.proxy, it)]
            deeper = inquiry.containers.why_unreachable(site.proxy, failing[0]) if failing else None
            deeper = deeper or inquiry.ask(service.name)
            if deeper and (deeper.is_confirmed or service.has_just_crashed):
                return deeper
        return self._unready(record, inquiry).with_evidence(deeper.summary if deeper else "")

    def _cause(
        self, check: Check, subject: CheckedObject, text: str, record: ContainerRecord
    ) -> Cause:
        owner, proxy = self._links.service_of(record), self.page.site.proxy
        names = tuple(dict.fromkeys((owner.name if owner else proxy, proxy)))
        return Cause(True, subject, text, services=names, is_new=True, check=check.id)

    def _no_route(self, reason: str) -> str:
        return f"{reason[0].upper()}{reason[1:]}, so {self.page.site.proxy} has no route."

    def _wrong_label(self, record: ContainerRecord, problem: LabelProblem) -> Cause:
        reason = f"{label_text(record, problem.label)} {problem.text}"
        return self._cause(
            catalogue.WRONG_LABEL,
            CheckedObject("label", problem.label),
            self._no_route(reason),
            record,
        )

    def _unready(self, record: ContainerRecord, inquiry: Inquiry) -> Cause:
        lines = record.health_output.splitlines()
        output = quoted(decisive_error(lines) or LoggedError(lines[-1])) if lines else ""
        check = record.located(f"the health check of {record.name}", "healthcheck/test")
        if output:
            inquiry.steps.append(Step(f"health check of {record.name}", StepResult.FAILED, output))
        if record.is_check_broken:
            kind, reason = catalogue.BROKEN_HEALTH_CHECK, f"{check} cannot run: {output}"
        elif record.health is ContainerHealth.UNHEALTHY:
            kind, reason = walk_causes.UNHEALTHY, f"{check} fails: {output}"
        else:
            kind, reason = (
                walk_causes.STARTING,
                f"{check} has not passed since its start{output and f': {output}'}",
            )
        cause = self._cause(
            kind, CheckedObject("container", record.name), self._no_route(reason), record
        )
        return replace(cause, next_command=record.health_command)

    def wrong_address(self, response: Response, inquiry: Inquiry) -> Cause | None:
        """Return why the proxy has used another address than the one that the walk can reach."""
        proxy = self.page.site.proxy
        if (
            own := self._links.network_of(proxy)
        ) is None or response.result.status not in _UNREACHED:
            return None
        pending = connecting_to(response.processes.get(proxy, ()))
        for route, record in self._routes:
            for network, link in record.networks.items():
                is_shared = not own.networks.keys().isdisjoint(record.networks)
                if (
                    is_shared
                    and network not in own.networks
                    and any(it.host == link.address for it in pending)
                ):
                    inquiry.steps.append(
                        Step(f"{proxy} → {link.address}", StepResult.FAILED, "no answer")
                    )
                    text = f"{proxy} connects to {record.name} in the network {network}, which {proxy} is not in."
                    cause = self._cause(
                        catalogue.WRONG_LABEL,
                        CheckedObject("label", route.network_label),
                        text,
                        record,
                    )
                    return cause.with_evidence(
                        f"Name a shared network in {label_text(record, route.network_label)}."
                    )
        if (cached := CACHED_ADDRESSES.for_program(self._config.program)) is None:
            return None
        host = urlsplit(self.page.url).hostname
        found = (at for it in response.lines.get(proxy, ()) for at in cached.pattern.findall(it))
        logged = (parsed(address) for address, name in found if name == host)
        # A pending connection to any container's address may be that of another site.
        taken = {at for it in self._links.records for at in it.addresses}
        networks = tuple(f"{it.rpartition('.')[0]}." for it in own.addresses)
        pending = [it for it in pending if it.host not in taken and it.host.startswith(networks)]
        names = {it.host for it in self.page.upstreams}
        current = {at for it in self._links.records if it.names & names for at in it.addresses}
        resolved = {
            at for it in self.page.upstreams for at in self._system.resolve(proxy, it.host) or ()
        }
        used = [it for it in (*logged, *pending) if it and it.host not in current | resolved]
        for upstream in (it for it in self.page.upstreams if not is_address(it.host)):
            target = self._links.link(proxy, upstream).target
            old = next((it for it in used if it.port == upstream.port), None)
            if old and target and (now := sorted(target.addresses & resolved)):
                inquiry.steps.append(
                    Step(
                        f"{proxy} → {old}",
                        StepResult.FAILED,
                        f"a former address of {upstream.host}",
                    )
                )
                text = f"{proxy} still uses the address {old.host} for {upstream.host}, but {target.name} now has {now[0]}."
                position = self._system.upstream_position(proxy, upstream)
                cause = self._cause(
                    catalogue.STALE_ADDRESS, CheckedObject("host", upstream.host), text, own
                )
                command = shlex.join(
                    (*exec_prefix(own.id), *cached.reload, *self._config.files[:1])
                )
                cause = replace(cause, next_command=command, is_repair=True)
                return cause.with_evidence(
                    position and f"The name is in {position}.", cached.advice
                )
        return None

    def wrong_scheme(self, status: int) -> Cause | None:
        """Suspect a label that makes the proxy speak TLS to a container."""
        for route, record in self._routes:
            if route.tls_label and status == 500:
                text = f"The container may not offer the trusted TLS that {label_text(record, route.tls_label)} demands."
                cause = self._cause(
                    catalogue.WRONG_LABEL, CheckedObject("label", route.tls_label), text, record
                )
                return replace(cause, is_confirmed=False)
        return None
