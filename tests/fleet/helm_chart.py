"""A small chart, and the ``helm`` command with which a team deploys it."""

import json
import os
import subprocess
from pathlib import Path

from tests.fleet.cluster import IMAGES, SERVES, container, readiness, workload

RELEASE = "shop"
SCRIPT = f'[ "$MODE" = good ] || {{ echo "ERROR unknown mode"; exit 3; }}; {SERVES}'
_APP = container(
    SCRIPT,
    "{{ .Values.image }}",
    readinessProbe=readiness(),
    envFrom=[{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}],
)
_JOB = {"spec": {"restartPolicy": "Never", "containers": [container("true")]}}
_HOOK = {"name": "prepare", "annotations": {"helm.sh/hook": "pre-upgrade"}}
_HOOK_JOB = {"apiVersion": "batch/v1", "kind": "Job", "metadata": _HOOK, "spec": {"template": _JOB}}
TEMPLATES = {
    "web": json.dumps(workload("Deployment", "web", _APP)),
    "settings": json.dumps(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}}
        | {"data": {"MODE": "{{ .Values.mode }}"}}
    ),
    "secret": json.dumps(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web"}}
        | {"stringData": {"KEY": "{{ .Values.key }}"}}
    ),
    "hook": "{{ if .Values.hook }}\n" + json.dumps(_HOOK_JOB) + "\n{{ end }}",
}
VALUES = {"image": IMAGES[0], "mode": "good", "key": "first", "hook": False}


class Team:
    """Deploys the chart to one namespace."""

    def __init__(self, directory: Path, namespace: str, helm: str, config: Path) -> None:
        self.chart = directory / "chart"
        self._argv = (helm, f"--namespace={namespace}")
        self._environment = os.environ | {"KUBECONFIG": str(config)}
        (self.chart / "templates").mkdir(parents=True)
        (self.chart / "Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
        (self.chart / "values.yaml").write_text(json.dumps(VALUES))
        for name, text in TEMPLATES.items():
            (self.chart / "templates" / f"{name}.yaml").write_text(text)

    def helm(self, *argv: str) -> str:
        """Run ``helm`` and return its output."""
        done = subprocess.run(
            [*self._argv, *argv], env=self._environment, capture_output=True, text=True, check=False
        )
        assert not done.returncode, done.stderr
        return done.stdout

    def upgrade(self, *flags: str, **values: str) -> None:
        """Install or upgrade the release with the chart's values, changed by ``values``."""
        changed = (f"--set={name}={value}" for name, value in values.items())
        self.helm(
            "upgrade", "--install", "--reset-values", RELEASE, str(self.chart), *changed, *flags
        )

    def history(self) -> list[str]:
        """Return the description of each revision."""
        return [it["description"] for it in json.loads(self.helm("history", RELEASE, "-o", "json"))]
