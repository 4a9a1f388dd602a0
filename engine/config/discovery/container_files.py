"""Generation of Docker Compose files and Kubernetes manifests that run the engine. No I/O."""

import hashlib
import json
import textwrap

import msgspec

from engine.core.installation import COMMAND
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.namespace_settings import (
    IGNORE_LABEL,
    KubernetesConfig,
)
from engine.integrations.kubernetes.permissions import role, role_for

PROJECT = "incident-commander"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
DOCKERFILE = "Dockerfile"
_MAKE_PRIVATE_SCRIPT = 'mkdir -p "$0" && chmod -R go-rw "$0"'
_STREAM = "127.0.0.1:8700"
"""The engine's listen address, reachable only within its pod."""
_ENGINE_PROBE = (
    "import http.client as h; c = h.HTTPConnection('127.0.0.1', 8700, timeout=5); "
    "c.request('GET', '/healthz'); exit(c.getresponse().status != 200)"
)
"""Probe that checks that UI clients still get updates. A hung engine returns 503 or nothing."""
_ACTUATOR_PROBE = (
    "import os, socket as s; os.chdir({run!r}); c = s.socket(s.AF_UNIX); c.settimeout(5); "
    "c.connect('freeze.sock'); c.shutdown(s.SHUT_WR); exit(not c.recv(1))"
)
"""Probe that sends an empty request to the freeze socket. A live actuator replies with an error."""


class KubernetesInstall(msgspec.Struct, frozen=True):
    """Where the engine is installed in Kubernetes, and which workloads it may restart."""

    context: str
    namespace: str
    deployments: tuple[str, ...]
    image: str
    workloads: tuple[Kubernetes, ...] = ()
    """Workloads of any kind in any namespace. If empty, ``deployments`` in ``namespace`` is used."""
    watched: tuple[KubernetesConfig, ...] = ()
    """The namespaces whose new workloads are monitored."""


def compose_text(
    source: str,
    config: str,
    name: str,
    docker: str = "unix:///var/run/docker.sock",
    image: str = "",
) -> str:
    """Return a Compose file for an engine that reads ``config``, mounted as ``name``.toml.

    ``source`` is the build directory, used unless ``image`` is given. ``docker`` is the address of
    the local Docker daemon. The engine runs in a separate container from the actuator, as an
    unprivileged user without the Docker socket.
    """
    build = f"  build: {{ context: {json.dumps(source)}, dockerfile: {DOCKERFILE} }}\n"
    settings, run = json.dumps(f"/config/{name}.toml"), json.dumps(f"/state/{PROJECT}/{name}")
    socket = docker.removeprefix("unix://")
    reached = f"""\
      # Equivalent to root. For a restricted proxy, see: {COMMAND} connect --print-permissions
      - {{ type: bind, source: {json.dumps(socket)}, target: /var/run/docker.sock }}
"""
    if socket == docker:
        reached = f"    environment: {{ DOCKER_HOST: {json.dumps(docker)} }}\n"
    return f"""\
name: {PROJECT}
x-ours: &ours
  image: {json.dumps(image or PROJECT)}
{"" if image else build}\
  network_mode: host       # needed for health checks and to receive telemetry
  volumes: [{{ type: volume, source: state, target: /state }}]
services:
  prepare:
    <<: *ours
    user: "0"
    command: ["serve", "engine", "--config", {settings}, "--owner", "{PROJECT}"]
    volumes:
      - {{ type: volume, source: state, target: /state }}
      - {{ type: bind, source: {json.dumps(config)}, target: {settings}, read_only: true }}
  watch:
    <<: *ours
    depends_on: {{ prepare: {{ condition: service_completed_successfully }} }}
    user: {PROJECT}
    environment: {{ XDG_STATE_HOME: {json.dumps(f"/state/{PROJECT}/{name}/engine")} }}
    command: ["serve", "engine", "--data-dir", {run}, "--external", "actuator"]
    restart: unless-stopped
  {PROJECT}:
    <<: *ours
    depends_on: {{ prepare: {{ condition: service_completed_successfully }} }}
    user: "0"
    command: ["serve", "actuator", "--data-dir", {run}, "--register"]
    restart: unless-stopped
    volumes:
      - {{ type: volume, source: state, target: /state }}
{reached}volumes:
  state: {{}}
"""


def manifest_text(cluster: KubernetesInstall, settings: str, name: str) -> str:
    """Return a Kubernetes manifest for an engine that reads ``settings``, stored as ``name``.toml.

    Inside the cluster there are no contexts: ``kubectl`` uses the pod's service account, whose
    token only the actuator container can read. The Helm chart in ``charts/`` has the same objects.
    """
    there = settings.replace(f"context = {json.dumps(cluster.context)}", 'context = ""')
    head = f"metadata: {{ name: {PROJECT}, namespace: {json.dumps(cluster.namespace)} }}"
    image, run = json.dumps(cluster.image), f"/state/{PROJECT}/{name}"
    there = "\n".join(line.rstrip() for line in there.splitlines())
    digest = hashlib.sha256(f"{there}\n".encode()).hexdigest()
    return f"""\
{_roles(cluster)}---
apiVersion: v1
kind: ConfigMap
{head}
data:
  {json.dumps(f"{name}.toml")}: |
{textwrap.indent(there, "    ")}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{ name: {PROJECT}, namespace: {json.dumps(cluster.namespace)}, labels: {{ {IGNORE_LABEL}: "true" }} }}
spec:
  replicas: 1
  strategy: {{ type: Recreate }}       # two engines would share one ledger
  selector: {{ matchLabels: {{ app: {PROJECT} }} }}
  template:
    metadata:
      labels: {{ app: {PROJECT} }}
      annotations: {{ checksum/settings: {digest} }}       # restarts the pod when the settings change
    spec:
      serviceAccountName: {PROJECT}
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10000
        runAsGroup: 10000
        fsGroup: 10000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {{ type: RuntimeDefault }}
      initContainers:
        - name: folder                 # Kubernetes makes volume files group-readable, but the engine rejects readable keys
          image: {image}
          command: [sh, -c, {json.dumps(_MAKE_PRIVATE_SCRIPT)}, {json.dumps(run)}]
          securityContext: &confined
            {{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {{ drop: [ALL] }} }}
          resources: &little {{ requests: {{ cpu: 50m, memory: 128Mi }}, limits: {{ memory: 512Mi }} }}
          volumeMounts:
            - {{ name: state, mountPath: /state }}
      containers:
        - name: {PROJECT}
          image: {image}
          args: [serve, engine, --config, {json.dumps(f"/config/{name}.toml")}, --listen, "{_STREAM}", --external, actuator]
          securityContext: *confined
          resources: {{ requests: {{ cpu: 250m, memory: 512Mi }}, limits: {{ memory: 1536Mi }} }}
{_probes(_ENGINE_PROBE)}
          volumeMounts:
            - {{ name: config, mountPath: /config }}
            - {{ name: state, mountPath: /state }}
            - {{ name: tmp, mountPath: /tmp }}
        - name: actuator
          image: {image}
          args: [serve, actuator, --data-dir, {json.dumps(run)}]
          securityContext: *confined
          resources: *little
{_probes(_ACTUATOR_PROBE.format(run=run))}
          volumeMounts:
            - {{ name: state, mountPath: /state }}
            - {{ name: tmp, mountPath: /tmp }}
            - {{ name: token, mountPath: {ACCOUNT}, readOnly: true }}
      volumes:
        - {{ name: config, configMap: {{ name: {PROJECT} }} }}
        - {{ name: state, persistentVolumeClaim: {{ claimName: {PROJECT} }} }}
        - {{ name: tmp, emptyDir: {{}} }}
        - name: token          # the service account token, mounted only in the actuator
          projected:
            sources:
              - serviceAccountToken: {{ path: token, expirationSeconds: 3607 }}
              - configMap: {{ name: kube-root-ca.crt, items: [{{ key: ca.crt, path: ca.crt }}] }}
              - downwardAPI: {{ items: [{{ path: namespace, fieldRef: {{ fieldPath: metadata.namespace }} }}] }}
"""


def _probes(program: str) -> str:
    """Return probes that restart a container if ``program`` fails for two minutes (five at startup)."""
    probe_command = json.dumps(["python", "-c", program])
    return f"""\
          startupProbe: {{ exec: {{ command: {probe_command} }}, timeoutSeconds: 10, periodSeconds: 5, failureThreshold: 60 }}
          livenessProbe: {{ exec: {{ command: {probe_command} }}, timeoutSeconds: 10, periodSeconds: 20, failureThreshold: 6 }}"""


def _roles(cluster: KubernetesInstall) -> str:
    """Return one role per namespace, each bound to the engine's service account."""
    if not cluster.workloads:
        return role(cluster.namespace, cluster.deployments)
    return role_for(cluster.workloads, cluster.namespace, cluster.watched)


def claim_text(namespace: str) -> str:
    """Return the PersistentVolumeClaim for the data directory, which survives an uninstall."""
    return f"""\
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{ name: {PROJECT}, namespace: {json.dumps(namespace)} }}
spec:
  accessModes: [ReadWriteOnce]
  resources: {{ requests: {{ storage: 2Gi }} }}
"""
