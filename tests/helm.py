"""Helm's renderer, run in a separate process because its Go runtime handles signals."""

import importlib.util
import json
import subprocess
import sys
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[1] / "charts" / "incident-commander"
PROGRAM = """
import json, sys
import helm_python as helm

folder, *asked = json.load(sys.stdin)
with helm.Chart.load(folder) as chart:
    try:
        said = [chart.render(values, name=name, namespace=home) for values, name, home in asked]
    except helm.HelmError as error:
        sys.exit(str(error))
json.dump(said, sys.stdout)
"""


def has_helm():
    """Check whether Helm is installed. It is not available for every CPU architecture."""
    return importlib.util.find_spec("helm_python") is not None


class Refused(Exception):
    """An error from Helm."""


def rendered(values, name="incident-commander", namespace="shop", chart=CHART):
    """Render the chart with ``values``, and return the objects by kind, name and namespace."""
    request = json.dumps([str(chart), [values, name, namespace]])
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], input=request, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise Refused(done.stderr)
    [files] = json.loads(done.stdout)
    return objects("\n---\n".join(it for file, it in files.items() if file.endswith(".yaml")))


def objects(text):
    """Return the objects in a manifest."""
    found = [it for it in yaml.safe_load_all(text) if it]
    return {
        (it["kind"], it["metadata"]["name"], it["metadata"].get("namespace")): it for it in found
    }
