"""Healthy clusters that must produce no findings, even during routine changes."""

from tests.broken_clusters.faults import (
    ASKS,
    KEYS,
    SETTINGS,
    Case,
    api,
    app,
    budget,
    case,
    ends,
    ingress,
    of,
    policy,
    probe,
    selecting,
)
from tests.broken_clusters.shop import env, job, program, service, shop, thing, workload

DNS = {"ports": [{"port": 53, "protocol": "UDP"}]}
NIGHTLY = {
    "schedule": "0 3 * * *",
    "jobTemplate": {"spec": job("night", "true")["spec"]},
}
SLOW = "sleep 15; exec httpd -f -p 8080 -h /bin"
HEALTHY: dict[str, Case] = {
    "plain": case(
        "", shop(), workload("front", program("web", env=env(API_ADDR="api:8080", RELEASE="2")))
    ),
    "probed": case(
        "",
        shop(
            api=api(
                app(readinessProbe=probe(), livenessProbe=probe(initialDelaySeconds=5)), replicas=2
            )
        ),
        api(app(readinessProbe=probe(), livenessProbe=probe(), env=env(RELEASE="2")), replicas=2),
    ),
    "slow": case(
        "",
        shop(api=api(ends(SLOW, readinessProbe=probe()))),
        api(ends(SLOW, readinessProbe=probe(), env=env(RELEASE="2"))),
    ),
    "jobs": case(
        "",
        [
            *shop(api=api(app(), initContainers=[ends("sleep 4", name="migrate")])),
            job("import", "sleep 5"),
            thing("CronJob", "night", "batch/v1beta1", spec=NIGHTLY),
        ],
        job("again", "sleep 10"),
    ),
    "stopped": case(
        "",
        [
            *shop(),
            workload("old", program("app"), replicas=0),
            service("old"),
            workload("spare", program("app"), replicas=0),
        ],
        workload("front", program("web", env=env(API_ADDR="api:8080")), replicas=2),
    ),
    "guarded": case(
        "",
        [
            *shop(),
            policy("none", podSelector={}, policyTypes=["Ingress"]),
            policy("api", **selecting("api"), ingress=[{"from": [selecting("front")]}]),
            policy("rows", **selecting("rows"), ingress=[{"from": [selecting("api")]}]),
            policy(
                "front",
                **selecting("front"),
                ingress=[{}],
                egress=[DNS, {"to": [selecting("api")]}],
                policyTypes=["Ingress", "Egress"],
            ),
        ],
        budget("api", 1),
    ),
    "entered": case(
        "",
        [
            *shop(
                front=workload(
                    "front",
                    program(
                        "web",
                        env=env(
                            API_ADDR="api:8080",
                            MAIL="smtp.example.com:25",
                            SELF="localhost:8080",
                            BASE="python:3.11 node:18",
                            OLD="10.0.0.9:80",
                        ),
                    ),
                    replicas=2,
                )
            ),
            ingress("front", 8080),
            budget("front", 1),
        ],
        workload("front", program("web", env=env(API_ADDR="http://api:8080/v1")), replicas=1),
    ),
    "settled": case(
        "",
        [
            *shop(
                api=api(
                    app(
                        env=of("Secret", "keys", "user"),
                        envFrom=[{"configMapRef": {"name": "settings"}}],
                    )
                )
            ),
            SETTINGS,
            KEYS,
            thing("ResourceQuota", "room", spec={"hard": {"pods": "20"}}),
            thing(
                "LimitRange",
                "usual",
                spec={"limits": [{"type": "Container", "defaultRequest": {"memory": "8Mi"}}]},
            ),
        ],
        api(app(envFrom=[{"secretRef": {"name": "maybe", "optional": True}}])),
    ),
    "each-node": case(
        "",
        [
            *shop(),
            workload("logs", program("agent", 9100), kind="DaemonSet"),
            thing(
                "Service",
                "outside",
                spec={"type": "ExternalName", "externalName": "shop.example.com"},
            ),
            thing("Service", "bare", spec={"ports": [{"port": 443}]}),
            thing(
                "Service",
                "peers",
                spec={"clusterIP": "None", "selector": {"app": "rows"}, "ports": [{"port": 6379}]},
            ),
        ],
        workload("logs", program("agent", 9100, **ASKS), kind="DaemonSet"),
    ),
}
"""Healthy cases. ``after`` is a change that succeeds."""
