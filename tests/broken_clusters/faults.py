"""The injected faults, each with the objects that count as a correct root cause."""

from typing import Any, NamedTuple

from tests.broken_clusters.shop import (
    SERVE,
    Thing,
    env,
    job,
    program,
    service,
    shop,
    thing,
    workload,
)


class Case(NamedTuple):
    """One namespace: the objects applied first, and those applied ``after`` 30 seconds."""

    at_fault: tuple[str, ...]
    things: list[Thing]
    after: tuple[Thing, ...] = ()


def case(at_fault: str, things: list[Thing], *after: Thing) -> Case:
    return Case(tuple(at_fault.split(" or ")), things, after)


def api(*containers: Thing, **spec: Any) -> Thing:
    return workload("api", *containers, **spec)


def app(name: str = "app", **fields: Any) -> Thing:
    """Return the container of the ``api`` service."""
    calls = env(DATABASE_URL="tcp://rows:6379/0") + fields.pop("env", [])
    return program(name, **{"env": calls} | fields)


def ends(script: str, **fields: Any) -> Thing:
    return app(command=["/bin/sh", "-c", script], **fields)


def of(kind: str, name: str, key: str) -> list[Thing]:
    """Return an environment variable from a Secret or ConfigMap."""
    field = {"Secret": "secretKeyRef", "ConfigMap": "configMapKeyRef"}[kind]
    return [{"name": "TOKEN", "valueFrom": {field: {"name": name, "key": key}}}]


def probe(port: int = 8080, path: str = "/echo", **fields: Any) -> Thing:
    """Return an HTTP probe, by default for a file that exists."""
    return {
        "httpGet": {"port": port, "path": path},
        "periodSeconds": 3,
        "failureThreshold": 2,
    } | fields


def volume(**source: Any) -> Thing:
    return {"volumes": [{"name": "data", **source}]}


MOUNTED = [{"name": "data", "mountPath": "/data"}]
SETTINGS = thing("ConfigMap", "settings", data={"mode": "fast"})
KEYS = thing("Secret", "keys", stringData={"user": "shop"})
ASKS = {"resources": {"requests": {"cpu": "50m"}}}


def claim(name: str, **spec: Any) -> Thing:
    default_spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return thing("PersistentVolumeClaim", name, spec=default_spec | spec)


def policy(name: str, **spec: Any) -> Thing:
    return thing("NetworkPolicy", name, "networking.k8s.io/v1", spec=spec)


def selecting(name: str) -> Thing:
    return {"podSelector": {"matchLabels": {"app": name}}}


def ingress(name: str, port: int) -> Thing:
    backend = {"service": {"name": name, "port": {"number": port}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    rules = [{"host": "shop.example", "http": {"paths": paths}}]
    return thing("Ingress", "shop", "networking.k8s.io/v1", spec={"rules": rules})


def autoscaler(name: str) -> Thing:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    spec = {"scaleTargetRef": target, "maxReplicas": 3, "targetCPUUtilizationPercentage": 70}
    return thing("HorizontalPodAutoscaler", name, "autoscaling/v1", spec=spec)


def budget(name: str, min_available: int) -> Thing:
    spec = {"minAvailable": min_available, "selector": {"matchLabels": {"app": name}}}
    return thing("PodDisruptionBudget", name, "policy/v1beta1", spec=spec)


def controller(name: str, script: str) -> Thing:
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [ends(script)]}}
    return thing("ReplicationController", name, spec={"replicas": 1, "template": template})


def gate(name: str, namespace: str) -> Thing:
    """Return an admission webhook for the pods of one namespace."""
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["pods"],
        "operations": ["CREATE"],
    }
    webhook = {
        "name": f"{name}.example.com",
        "clientConfig": {"service": {"name": name, "namespace": namespace}},
        "rules": [rule],
        "namespaceSelector": {"matchLabels": {"name": namespace}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return thing(
        "ValidatingWebhookConfiguration",
        name,
        "admissionregistration.k8s.io/v1",
        webhooks=[webhook],
    )


STALLS = SERVE.format(port=8080, then="sleep 25; kill -STOP $!; ")
NOW_AND_AGAIN = {
    "exec": {"command": ["/bin/sh", "-c", "test $(($(date +%s) / 10 % 2)) = 0"]},
    "periodSeconds": 3,
    "failureThreshold": 1,
}
LIMITS = {"limits": [{"type": "Container", "max": {"memory": "64Mi"}}]}
BY_PODS = {
    "image": case("Deployment api", shop(api=api(app(image="local/app:9")))),
    "image-of-release": case("Deployment api", shop(), api(app(image="registry.example/api:2"))),
    "crash": case("Deployment api", shop(api=api(ends("echo no license; exit 3")))),
    "crash-of-release": case("Deployment front", shop(), workload("front", ends("exit 1"))),
    "crash-after-a-while": case("Deployment api", shop(api=api(ends("sleep 8; exit 1")))),
    "crash-of-store": case(
        "StatefulSet rows",
        shop(
            rows=workload("rows", ends("sleep 3; exit 2"), kind="StatefulSet"),
            api=api(ends("sleep 5; echo no database; exit 1")),
        ),
    ),
    "settings": case(
        "ConfigMap settings", shop(api=api(app(env=of("ConfigMap", "settings", "mode"))))
    ),
    "settings-all": case(
        "ConfigMap api-settings",
        shop(api=api(app(envFrom=[{"configMapRef": {"name": "api-settings"}}]))),
    ),
    "settings-key": case(
        "ConfigMap settings",
        [*shop(api=api(app(env=of("ConfigMap", "settings", "speed")))), SETTINGS],
    ),
    "settings-unreadable": case(
        "ConfigMap rules",
        [
            *shop(
                api=api(ends("exit 1", volumeMounts=MOUNTED), **volume(configMap={"name": "rules"}))
            ),
            thing("ConfigMap", "rules", data={"rules.yaml": "limits: cart: 3\n"}),
        ],
    ),
    "secret": case("Secret keys", shop(api=api(app(env=of("Secret", "keys", "token"))))),
    "secret-key": case(
        "Secret keys", [*shop(api=api(app(env=of("Secret", "keys", "token")))), KEYS]
    ),
    "settings-volume": case(
        "ConfigMap settings",
        shop(api=api(app(volumeMounts=MOUNTED), **volume(configMap={"name": "settings"}))),
    ),
    "settings-volume-key": case(
        "ConfigMap settings",
        [
            *shop(
                api=api(
                    app(volumeMounts=MOUNTED),
                    **volume(
                        configMap={"name": "settings", "items": [{"key": "app.yaml", "path": "a"}]}
                    ),
                )
            ),
            SETTINGS,
        ],
    ),
    "secret-volume": case(
        "Secret cert",
        shop(
            front=workload(
                "front", app(volumeMounts=MOUNTED), **volume(secret={"secretName": "cert"})
            )
        ),
    ),
    "readiness-port": case("Deployment api", shop(api=api(app(readinessProbe=probe(8081))))),
    "readiness-path": case(
        "Deployment front", shop(front=workload("front", app(readinessProbe=probe(path="/x"))))
    ),
    "liveness-port": case("Deployment api", shop(api=api(app(livenessProbe=probe(8081))))),
    "liveness-of-release": case("Deployment api", shop(), api(app(livenessProbe=probe(path="/x")))),
    "startup": case("Deployment api", shop(api=api(app(startupProbe=probe(9090))))),
    "store-not-ready": case(
        "StatefulSet rows",
        shop(
            rows=workload(
                "rows", program("db", 6379, readinessProbe=probe(6380)), kind="StatefulSet"
            ),
            api=api(ends("sleep 4; exit 1")),
        ),
    ),
    "hangs": case(
        "Deployment api",
        shop(api=api(app(command=["/bin/sh", "-c", STALLS], readinessProbe=probe()))),
    ),
    "init": case(
        "Deployment api",
        shop(api=api(app(), initContainers=[ends("exit 1", name="migrate")])),
    ),
    "init-waits": case(
        "Deployment api or Service cache",
        shop(
            api=api(
                app(),
                initContainers=[
                    ends(
                        "until nc -z cache 11211; do sleep 2; done",
                        name="wait",
                        env=env(CACHE="cache:11211"),
                    )
                ],
            )
        ),
    ),
    "sidecar": case("Deployment api", shop(api=api(app(), ends("exit 7", name="proxy", ports=[])))),
    "no-program": case("Deployment api", shop(api=api(app(command=["/bin/serve"])))),
    "as-root": case("Deployment api", shop(api=api(app(securityContext={"runAsNonRoot": True})))),
    "folder": case(
        "Deployment api",
        shop(
            api=api(
                app(volumeMounts=MOUNTED), **volume(hostPath={"path": "/none", "type": "Directory"})
            )
        ),
    ),
    "claim": case(
        "PersistentVolumeClaim data",
        shop(
            api=api(
                app(volumeMounts=MOUNTED), **volume(persistentVolumeClaim={"claimName": "data"})
            )
        ),
    ),
    "claim-class": case(
        "StorageClass fast",
        [
            *shop(
                api=api(
                    app(volumeMounts=MOUNTED), **volume(persistentVolumeClaim={"claimName": "data"})
                )
            ),
            claim("data", storageClassName="fast"),
        ],
    ),
    "claim-unbound": case(
        "PersistentVolumeClaim data",
        [
            *shop(
                api=api(
                    app(volumeMounts=MOUNTED), **volume(persistentVolumeClaim={"claimName": "data"})
                )
            ),
            claim("data", storageClassName=""),
        ],
    ),
    "quota": case(
        "ResourceQuota few",
        shop(),
        thing("ResourceQuota", "few", spec={"hard": {"pods": "3"}}),
        workload("mail", program("app")),
    ),
    "quota-of-requests": case(
        "ResourceQuota processors or Deployment api",
        [
            thing("ResourceQuota", "processors", spec={"hard": {"requests.cpu": "2"}}),
            *shop(
                front=workload("front", program("web", env=env(API_ADDR="api:8080"), **ASKS)),
                rows=workload("rows", program("db", 6379, **ASKS), kind="StatefulSet"),
            ),
        ],
    ),
    "limits": case(
        "LimitRange small",
        shop(),
        thing("LimitRange", "small", spec=LIMITS),
        api(app(resources={"limits": {"memory": "128Mi"}})),
    ),
    "priority": case("PriorityClass urgent", shop(api=api(app(), priorityClassName="urgent"))),
    "selector": case(
        "Service api",
        shop(
            api_service=thing(
                "Service", "api", spec={"selector": {"app": "api-v2"}, "ports": [{"port": 8080}]}
            )
        ),
    ),
    "selector-more": case(
        "Service front",
        shop(
            front_service=thing(
                "Service",
                "front",
                spec={
                    "selector": {"app": "front", "tier": "web"},
                    "ports": [{"port": 80, "targetPort": 8080}],
                },
            )
        ),
    ),
    "port": case("Service api", shop(api_service=service("api", targetPort=9090))),
    "port-name": case("Service api", shop(api_service=service("api", targetPort="web"))),
    "protocol": case("Service rows", shop(rows_service=service("rows", 6379, protocol="UDP"))),
    "zero": case("Deployment api", shop(api=api(app(), replicas=0))),
    "zero-store": case(
        "StatefulSet rows",
        shop(),
        workload("rows", program("db", 6379), kind="StatefulSet", replicas=0),
    ),
    "shut-out": case(
        "NetworkPolicy guard",
        [*shop(), policy("guard", **selecting("api"), policyTypes=["Ingress"])],
    ),
    "cut-off": case(
        "NetworkPolicy still",
        [*shop(), policy("still", **selecting("api"), policyTypes=["Egress"])],
    ),
    "lets-others-in": case(
        "NetworkPolicy rows",
        [*shop(), policy("rows", **selecting("rows"), ingress=[{"from": [selecting("backup")]}])],
    ),
    "no-metrics": case("HorizontalPodAutoscaler front", [*shop(), autoscaler("front")]),
    "ingress": case("Ingress shop", [*shop(), ingress("web", 8080)]),
    "ingress-port": case("Ingress shop", [*shop(), ingress("front", 80)]),
    "budget": case("PodDisruptionBudget api", [*shop(), budget("api", 3)]),
    "wrong-name": case(
        "Deployment api",
        shop(api=api(program("app", env=env(DATABASE_URL="tcp://rows-old:6379/0")))),
    ),
    "wrong-port": case(
        "Deployment front",
        shop(front=workload("front", program("web", env=env(API_ADDR="api:8888")))),
    ),
    "job": case("Job import", [*shop(), job("import", "echo bad row; exit 1", backoffLimit=1)]),
    "controller": case("ReplicationController old", [*shop(), controller("old", "exit 4")]),
    "port-of-another": case(
        "Service api",
        shop(
            api=api(app(), program("meter", 9121)),
            api_service=service("api", targetPort=9121),
        ),
    ),
    "job-too-long": case(
        "Job import", [*shop(), job("import", "sleep 600", activeDeadlineSeconds=20)]
    ),
    "read-only": case(
        "Deployment api",
        shop(api=api(ends("echo 1 >/state", securityContext={"readOnlyRootFilesystem": True}))),
    ),
    "gate": case(
        "ValidatingWebhookConfiguration rules or Service rules",
        [*shop()],
        gate("rules", "case-gate"),
        api(app(), replicas=2),
    ),
    "gate-behind": case(
        "Deployment rules",
        [*shop(), workload("rules", ends("exit 1")), service("rules", 443, targetPort=8080)],
        gate("rules", "case-gate-behind"),
        api(app(), replicas=2),
    ),
    "cut-off-ends": case(
        "NetworkPolicy still",
        [
            *shop(api=api(ends("sleep 5; echo no database; exit 1"))),
            policy("still", **selecting("api"), policyTypes=["Egress"]),
        ],
    ),
    "store-wavers": case(
        "StatefulSet rows",
        shop(
            rows=workload(
                "rows", program("db", 6379, readinessProbe=NOW_AND_AGAIN), kind="StatefulSet"
            ),
            api=api(ends("sleep 12; echo no database; exit 1")),
        ),
    ),
    "job-goes-on": case("Job import", [*shop(), job("import", "sleep 5", goes_on="sleep 600")]),
    "readiness-of-others": case(
        "Deployment api",
        shop(api=api(app(), readinessGates=[{"conditionType": "example.com/registered"}])),
    ),
    "host-port": case(
        "Deployment api or Deployment front",
        shop(
            front=workload(
                "front", program("web", ports=[{"containerPort": 8080, "hostPort": 7070}])
            ),
            api=api(app(ports=[{"containerPort": 8080, "hostPort": 7070}])),
        ),
    ),
}
"""Faults that show in a pod, its controller or the objects that route to it."""


def near(label: str) -> Thing:
    term = {
        "labelSelector": {"matchLabels": {"app": label}},
        "topologyKey": "kubernetes.io/hostname",
    }
    return {"requiredDuringSchedulingIgnoredDuringExecution": [term]}


def on(key: str, *values: str) -> Thing:
    selector_term = {"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}
    required = {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [selector_term]}
    }
    return {"affinity": {"nodeAffinity": required}}


def wants(**requests: str) -> Thing:
    return app(resources={"requests": requests})


BY_PLACEMENT = {
    "node-selector": case("Deployment api", shop(api=api(app(), nodeSelector={"disk": "fast"}))),
    "node-affinity": case(
        "Deployment front", shop(front=workload("front", app(), **on("zone", "west")))
    ),
    "processor": case("Nodes or Deployment api", shop(api=api(wants(cpu="64")))),
    "memory": case("Nodes or Deployment api", shop(api=api(wants(memory="900Gi")))),
    "memory-of-release": case("Nodes or Deployment api", shop(), api(wants(memory="900Gi"))),
    "anti-affinity": case(
        "Deployment api",
        shop(api=api(app(), replicas=4, affinity={"podAntiAffinity": near("api")})),
    ),
    "affinity": case(
        "Deployment api", shop(api=api(app(), affinity={"podAffinity": near("cache")}))
    ),
    "claim-of-set": case(
        "StatefulSet rows",
        shop(
            rows=workload(
                "rows", program("db", 6379), kind="StatefulSet", nodeSelector={"disk": "fast"}
            )
        ),
    ),
}
"""Pods that cannot be scheduled on a cluster of three workers and a control plane."""
BY_NODES = {
    "taint": (
        "Node node-1 or Node node-2 or Node node-3 or Nodes or Deployment api",
        {"taints": [{"key": "team", "value": "b", "effect": "NoSchedule"}]},
    ),
    "cordon": ("Node node-1 or Node node-2 or Node node-3", {"unschedulable": True}),
}
"""Scheduling faults in which all three workers are closed to pods, with each node's settings."""
