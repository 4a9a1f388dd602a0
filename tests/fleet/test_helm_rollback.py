"""The observer and the Helm rollback on a real API server. The test stands in for the controllers."""

import asyncio
import itertools
import json
import time
from contextlib import closing

import pytest

from engine.core.redaction import redact_configuration
from engine.core.types import InstanceId, RollBack, RuntimeParameterKind, SetParameter
from engine.integrations.kubernetes import change
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes.observer import NamespaceObserver
from engine.integrations.kubernetes.changes.restorer import HelmRestorer
from engine.integrations.kubernetes.permissions import role_for
from engine.integrations.kubernetes.read import WorkloadReader
from engine.integrations.kubernetes.versions import listed_versions
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.collector import CheckContext
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.permission import ACCOUNT
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.differences import parts_to_restore, unrestored_names
from tests import gitops_objects as gitops
from tests.fleet.api_server import PROGRAMS, running_api_server
from tests.fleet.cluster import IMAGES, container, workload
from tests.fleet.helm_chart import RELEASE, Team

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.slow,
    pytest.mark.timeout(300),
    pytest.mark.programs(*PROGRAMS, "helm"),
]
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("api")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECACHEDIR", str(directory / "cache"))
        patch.setenv("KUBECONFIG", str(directory / "config"))
        with running_api_server(directory) as running:
            yield running


class Site:
    """One namespace, whose changes are recorded with the printed permissions."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory, self.namespace = cluster, directory, f"shop{next(NUMBERS)}"
        cluster.kubectl("create", "namespace", self.namespace)
        context = cluster.user(self.namespace, self.namespace, ACCOUNT)
        self.binding = Kubernetes(context, self.namespace, "web", max_replicas=4)
        cluster.kubectl("apply", "--filename=-", given=role_for([self.binding]))
        self.team = Team(directory, self.namespace, "helm", cluster.config)
        self.stored = StoredTracker(directory / "states", ChangesConfig(), redact_configuration)
        self.observer = NamespaceObserver({"web": self.binding})
        self.context = ActionContext("order", directory, lambda: None, lambda _: None)
        self.unreadable = ()

    def kubectl(self, *argv, **more):
        return self.cluster.kubectl(f"--namespace={self.namespace}", *argv, **more)

    def allow_helm(self):
        """Bind the role from which a controller would aggregate ``edit``, and that of ``view``."""
        for role in ("edit", "view"):
            account = f"--serviceaccount={self.namespace}:{ACCOUNT}"
            self.kubectl(
                "create", "rolebinding", role, f"--clusterrole=system:aggregate-to-{role}", account
            )

    async def read(self, *, is_forced=True):
        if is_forced:
            listed_versions(self.binding).invalidate()
        tracker, now_ms = self.stored.tracker, time.time_ns() // 1_000_000
        reading = await asyncio.to_thread(
            self.observer.read, CheckContext(now_ms=now_ms), tracker.known()
        )
        tracker.update({"all": reading}, now_ms)
        changes, self.unreadable = list(tracker.output.changes), reading.unreadable
        self.stored.save()
        return {it.name: it for it in changes}

    def parts(self):
        return self.stored.parts("web", self.stored.tracker.histories["web"].current)

    async def restore(self, saved):
        changes = parts_to_restore(self.parts(), self.parts(), saved)
        restoring = asyncio.create_task(
            HelmRestorer({"web": self.binding}).restore("web", changes, self.context)
        )
        while not (await asyncio.wait([restoring], timeout=1))[0]:
            self.complete_rollout()
        return restoring.result()

    def complete_rollout(self):
        generation = int(
            self.kubectl("get", "deployment/web", "-o", "jsonpath={.metadata.generation}")
        )
        counts = dict.fromkeys(
            ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 1
        )
        status = json.dumps({"status": {"observedGeneration": generation, **counts}})
        self.kubectl(
            "patch", "deployment/web", "--subresource=status", "--type=merge", "-p", status
        )


@pytest.fixture
def site(cluster, tmp_path):
    made = Site(cluster, tmp_path)
    with closing(made.stored):
        yield made


@pytest.fixture
async def saved(site):
    """Install the chart, and return the parts of that state."""
    site.allow_helm()
    site.team.upgrade()
    assert (await site.read(), site.unreadable) == ({}, ())
    return site.parts()


async def test_the_next_upgrade_works_after_a_rollback(site, saved):
    site.team.upgrade(image="local/app:bad", key="hunter2")
    changes = await site.read()
    assert changes.keys() == {"image", RELEASE, "Secret web"}
    assert changes["image"].summary == "The image changed from app:1 to app:bad"
    assert changes["image"].undo_command.endswith(f"rollback {RELEASE} 1")
    assert "hunter2" not in repr(changes) + repr(site.parts())
    assert not changes[RELEASE].record.has_migration

    bad = site.parts()
    assert await site.restore(saved) == ""

    await site.read(is_forced=False)
    assert unrestored_names(site.parts(), bad, saved) == []
    site.team.upgrade(image=IMAGES[1])
    assert site.team.history()[2:] == ["Rollback to 1", "Upgrade complete"]


async def test_a_restored_config_map_restarts_the_pods_without_a_conflict(site, saved):
    site.team.upgrade(mode="bad")
    changes = await site.read()
    assert "+MODE: bad" in changes["ConfigMap web"].diff
    assert not any(it.loaded_ms for it in changes.values())

    assert await site.restore(saved) == ""

    assert "restartedAt" in site.kubectl("get", "deployment/web", "--output=json")
    assert (await site.read()).keys() == {"ConfigMap web", RELEASE}
    site.team.upgrade(image=IMAGES[1])


async def test_a_rollback_is_refused_with_the_next_step(site, saved, monkeypatch):
    site.team.upgrade("--no-hooks", image="local/app:bad", hook="true")
    assert (await site.read())[RELEASE].record.has_migration

    with monkeypatch.context() as patch:
        patch.setenv("PATH", str(site.cluster.directory))
        with pytest.raises(ActionRefusedError, match=r"install helm.*rollback shop 1"):
            await site.restore(saved)
    site.team.upgrade(image="local/app:fixed")
    with pytest.raises(ActionRefusedError, match="revision 3 of shop appeared"):
        await site.restore(saved)
    site.kubectl("delete", "rolebinding", "edit")
    with pytest.raises(ActionRefusedError, match=r"no permission.*--print-permissions"):
        await site.restore(saved)
    assert "Rollback to 1" not in site.team.history()


async def test_without_permission_for_helm_nothing_is_patched(site):
    site.team.upgrade()
    await site.read()
    site.team.upgrade(image="local/app:bad")

    image = (await site.read())["image"]

    assert image.record.old == image.record.new
    assert image.undo_command.endswith(f"--namespace {site.namespace} rollback {RELEASE}")
    assert [it.split(" cannot")[0] for it in site.unreadable] == [
        f"Changes to Secrets in {site.namespace}",
        "The Helm revisions of shop",
    ]
    site.complete_rollout()
    with pytest.raises(ActionRefusedError, match="break the next helm upgrade; run: helm"):
        await change.change(
            site.binding, RollBack("web", InstanceId(0, 0, ""), "1@0"), site.context
        )
    with pytest.raises(ActionRefusedError, match="break the next helm upgrade; change replicas"):
        await change.scale(
            site.binding, SetParameter("web", RuntimeParameterKind.REPLICAS, "1", "2"), site.context
        )


def define(cluster, custom):
    group, version = custom["apiVersion"].split("/")
    plural = custom["kind"].lower().replace("repository", "repositorie") + "s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": custom["kind"], "plural": plural},
        "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
    }
    made = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    cluster.apply("default", made | {"metadata": {"name": f"{plural}.{group}"}, "spec": spec})
    cluster.kubectl("wait", "--for=condition=Established", f"crd/{plural}.{group}")


@pytest.mark.parametrize("tool", ["argo-cd", "flux"])
async def test_the_printed_permissions_show_the_commit_of_a_change(site, cluster, tool):
    is_argo = tool == "argo-cd"
    home = "argocd" if is_argo else "flux-system"
    cluster.kubectl("create", "namespace", home)

    def deploy(image, *commits):
        owners = [gitops.application(*commits)] if is_argo else gitops.flux_objects(commits[-1])
        for it in owners if len(commits) == 1 else ():
            define(cluster, it)
        cluster.apply(home, *owners)
        web = workload("Deployment", "web", container(image=image))
        web["metadata"] |= gitops.ARGO_MARKS if is_argo else gitops.flux_marks("helm", "web")
        site.kubectl("apply", "--server-side", f"--field-manager={tool}", "-f-", given=web)

    deploy(IMAGES[0], gitops.OLD)
    reader = WorkloadReader()
    await site.read()
    deploy(IMAGES[1], gitops.OLD, gitops.NEW)
    assert await site.read(is_forced=False) == {}

    await reader.poll({"web": site.binding})
    image = (await site.read(is_forced=False))["image"]

    owner = image.owner
    assert (owner.tool, owner.namespace, owner.repository) == (tool, home, gitops.URL)
    assert (owner.previous, owner.revision, image.undo_command) == (gitops.OLD, gitops.NEW, "")
    assert site.unreadable == ()
