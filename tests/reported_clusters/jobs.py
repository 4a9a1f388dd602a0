"""Jobs and CronJobs that fail, never end or are not started."""

from tests.reported_clusters.objects import (
    Thing,
    container,
    make_event,
    node,
    other,
    pod,
    service,
    workload,
)
from tests.reported_clusters.origins import Collection
from tests.reported_clusters.parts.admission import webhook
from tests.reported_clusters.parts.changes import DAY_BEFORE, aged, filled, long_running, marked
from tests.reported_clusters.parts.pods import beside, crashes
from tests.reported_clusters.parts.workloads import (
    completed,
    healthy,
    placed,
    ported,
    reads,
    scheduled,
    with_container_fields,
)

DONE_LONG_AGO = container() | {
    "state": {
        "terminated": {
            "exitCode": 0,
            "reason": "Completed",
            "startedAt": DAY_BEFORE,
            "finishedAt": DAY_BEFORE,
        }
    },
    "ready": False,
}
PHASE_FAILED = {"phase": "Failed"}


def gave_up(runs: int) -> list[Thing]:
    """Return the remains of a Job whose container failed ``runs`` times."""
    ended = container(ended=(1, "Error"))
    return [pod(ended, status={"phase": "Failed"}) for _ in range(runs)]


def tables_missing(name: str) -> list[Thing]:
    """Return a CronJob that fails on an empty database."""
    runs = marked(scheduled(name, f"{name}-27745920", *gave_up(3)), creationTimestamp=DAY_BEFORE)
    return with_container_fields(runs, envFrom=[{"secretRef": {"name": "cases"}}])


def every_minute(*runs: list[Thing]) -> list[Thing]:
    """Return a CronJob with several concurrent runs."""
    first, *rest = runs
    cron, *job = filled(first, "spec", schedule="*/1 * * * *")
    later = [thing for run in rest for thing in run if thing["kind"] != "CronJob"]
    return [cron, *job, *later]


def job_with_proxy(name: str) -> list[Thing]:
    """Return a finished Job whose proxy sidecar keeps running."""
    done = container(ended=(0, "Completed")) | {"name": name}
    return workload(name, pod(done, container() | {"name": "proxy"}), kind="Job")


def about(kind: str, name: str, *events: Thing) -> list[Thing]:
    """Return events about an existing object."""
    return other(kind, name, *events)[1:]


def with_proxy() -> Thing:
    """Return a pod whose main container has finished while its injected sidecar keeps running."""
    made = pod(container(ended=(0, "Completed")), beside("proxy"))
    containers = [{"name": "app", "image": "app:2"}, {"name": "proxy", "image": "proxy:1"}]
    return made | {"spec": made["spec"] | {"containers": containers}}


def adds_proxies() -> list[Thing]:
    """Return the webhook that injects a sidecar into every new pod."""
    return aged(webhook("proxies") + service("proxies", {"app": "proxies"}, 1) + healthy("proxies"))


REPORTS = (
    Collection.NEWEST.report(
        "rancher/rke2/issues/5492",
        "Job install-names",
        workload("install-names", crashes(9), kind="Job"),
        completed("install-bridge-types"),
        completed("install-bridge"),
        completed("install-gate"),
        workload("bridge-controllers", pod(container())),
        workload("bridge", pod(container()), kind="DaemonSet"),
        workload("bridge-cache", pod(container())),
        node("node-a"),
    ),
    Collection.WORKDAY_KNOWN.report(
        "kubernetes/kubernetes/issues/53331",
        "CronJob asker",
        scheduled(
            "asker",
            "asker-1596704400",
            *(pod(container(ended=(28, "Error")), status=PHASE_FAILED) for _ in range(5)),
            events=(
                make_event("BackoffLimitExceeded", "Job has reached the specified backoff limit"),
            ),
            args=["/bin/sh", "-ec", "curl http://orders"],
        ),
        workload("orders", pod(container())),
        ported("orders", 3000, 1),
    ),
    Collection.WORKDAY_KNOWN.report(
        "opencadc/science-platform/issues/34",
        "Job session",
        workload(
            "session",
            pod(container(ended=(0, "Completed")), container() | {"name": "accounts"}),
            kind="Job",
        ),
    ),
    Collection.EVENINGS.report(
        "kubernetes/kubernetes/issues/65010",
        "CronJob greetings",
        every_minute(
            *(
                with_container_fields(
                    scheduled("greetings", f"greetings-{run}", crashes(restarts)),
                    image="busybox",
                    args=["/bin/wget", "www.asdf.asdf"],
                )
                for run, restarts in ((1528792320, 5), (1528792380, 4), (1528792440, 3))
            ),
        ),
    ),
    Collection.WEEKDAYS.report(
        "istio/istio/issues/11045",
        ("Job digits", "MutatingWebhookConfiguration proxies"),
        filled(workload("digits", with_proxy(), kind="Job"), "status", active=1),
        adds_proxies(),
    ),
    Collection.WEEKDAYS.report(
        "kyma-project/test-infra/issues/1245",
        ("CronJob load", "Job load-1562752800", "MutatingWebhookConfiguration proxies"),
        scheduled("load", "load-1562752800", with_proxy()),
        adds_proxies(),
    ),
    Collection.HOLIDAYS.report(
        "linkerd/linkerd2/issues/7425",
        ("Namespace shop", "Job bills", "Job letters"),
        job_with_proxy("bills"),
        job_with_proxy("letters"),
        marked(other("Namespace", "shop"), annotations={"linkerd.io/inject": "enabled"}),
        healthy("injector"),
        service("injector", {"app": "injector"}, 1),
        webhook("injector"),
    ),
    Collection.HOLIDAYS.report(
        "tilt-dev/servantes/pull/90",
        "CronJob tick",
        filled(
            filled(
                with_container_fields(
                    aged(
                        scheduled(
                            "tick",
                            "tick-29961060",
                            pod(DONE_LONG_AGO, status={"phase": "Succeeded"}),
                        )
                    ),
                    image="tick",
                ),
                "status",
                lastScheduleTime=DAY_BEFORE,
            ),
            "spec",
            schedule="* * * * *",
        ),
        about(
            "CronJob",
            "tick",
            make_event(
                "FailedNeedsStart",
                "Cannot determine if job needs to be started: Too many missed start time (> 100). Set or decrease "
                ".spec.startingDeadlineSeconds or check clock skew.",
                30,
            ),
        ),
        healthy("front", "riddles", "words"),
    ),
    Collection.AUTUMN.report(
        "ministryofjustice/laa-apply-for-legal-aid/pull/4382",
        "StatefulSet rows",
        long_running(
            placed(
                workload("rows", pod(container()), kind="StatefulSet"),
                volumes=[{"name": "data", "emptyDir": {}}],
            )
        ),
        service("rows", {"app": "rows"}, 1),
        aged(reads(workload("cases", pod(container())), "Secret cases")),
        service("cases", {"app": "cases"}, 1),
        *(tables_missing(name) for name in ("measure", "sweep", "letters")),
    ),
)
