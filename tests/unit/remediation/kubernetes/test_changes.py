"""The parts of a workload, its owners, and the advice that respects them."""

import copy

import pytest
from msgspec.structs import replace

from engine.core.redaction import redact_configuration
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.changes import gitops, helm_releases
from engine.integrations.kubernetes.changes.helm_releases import Contents, Revision
from engine.integrations.kubernetes.changes.objects import key_of
from engine.integrations.kubernetes.changes.parts import (
    removed_parts,
    service_parts,
    under_gitops,
)
from engine.integrations.kubernetes.owners import (
    owner_from_metadata,
    remedy_for_workload,
)
from engine.observe.changes.diffs import masked_diff
from engine.observe.changes.observer import ChangeOwner
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from tests.fleet.cluster import container, workload
from tests.gitops_objects import (
    ARGO_MARKS,
    LATER,
    NEW,
    OLD,
    URL,
    application,
    flux_marks,
    flux_objects,
)

BINDING = Kubernetes("", "shop", "web")
HELM_MARKS = {"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop"}
RELEASE = ChangeOwner(tool="helm", name="shop", namespace="shop")
SERVICE = {"kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}}}
INGRESS = {
    "kind": "Ingress",
    "metadata": {"name": "www"},
    "spec": {"rules": [{"http": {"paths": [{"backend": {"service": {"name": "web"}}}]}}]},
}


def web(marks=None, manager="controller", **fields):
    made = workload("Deployment", "web", container(**fields))
    written = [{"manager": manager, "time": "2026-05-01T03:00:00Z", "fieldsV1": {"f:spec": {}}}]
    made["metadata"] |= {**(marks or {}), "managedFields": written}
    return made


def parts_of(made, *others, known=None):
    found = service_parts("web", BINDING, made, {key_of(it): it for it in others}, known or {})
    return {it.key: it for it in found}


def test_scaling_restarts_and_status_change_no_part():
    before, service = web(), copy.deepcopy(SERVICE)
    after = copy.deepcopy(before) | {"status": {"readyReplicas": 3}}
    after["spec"]["replicas"] = 3
    after["spec"]["template"]["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/restartedAt": "now"
    }
    service["spec"]["clusterIP"] = "10.0.0.9"

    assert parts_of(after, service, INGRESS) == parts_of(before, SERVICE, INGRESS)


def test_a_service_that_stops_selecting_the_pods_is_still_compared():
    known = parts_of(web(), SERVICE, INGRESS)
    wrong = SERVICE | {"spec": {"selector": {"app": "wbe"}}}

    now = parts_of(web(), wrong, known=known)

    assert [it.name for key, it in now.items() if it != known[key]] == ["Service web"]
    objects = {key_of(wrong): wrong}
    assert [it[2] for it in removed_parts("web", objects, {"Service", "Ingress"}, known)] == [
        "Ingress www"
    ]
    assert removed_parts("web", objects, {"Service"}, known) == []


def test_diffs_show_settings_but_no_password():
    def version(password, workers):
        env = [{"name": "DB_PASSWORD", "value": password}, {"name": "WORKERS", "value": workers}]
        made = web(
            env=env, args=["--password", password], envFrom=[{"configMapRef": {"name": "web"}}]
        )
        data = {"API_TOKEN": password, "app.ini": f"a = 1\nb = 2\nc = 3\nsecret = {password}\n"}
        return parts_of(made, {"kind": "ConfigMap", "metadata": {"name": "web"}, "data": data})

    old, new = version("tulip", "2"), version("poppy", "4")
    diffs = "\n".join(masked_diff(old[key], new[key], redact_configuration) for key in old)

    assert "+WORKERS=4" in diffs
    assert "tulip" not in diffs
    assert "poppy" not in diffs


def synced(marks, *listed):
    return gitops.synced(owner_from_metadata(web(marks)["metadata"]), web(marks), listed)


@pytest.mark.parametrize("phase", ["Running", "Succeeded"])
def test_argo_cd_names_the_deployed_commit_and_not_the_newest_one(phase):
    found = synced(ARGO_MARKS, application(OLD, NEW, phase=phase))
    assert (found.owner.repository, found.owner.previous, found.owner.revision) == (URL, OLD, NEW)
    assert found.author == "ana"


def test_an_argo_cd_chart_is_reverted_where_its_values_or_its_version_are_set():
    sources = [
        {"repoURL": "https://charts.test", "chart": "web"},
        {"repoURL": URL, "ref": "values"},
    ]
    new_values = application(["1.0", OLD], ["1.0", NEW], sources=sources)
    assert synced(ARGO_MARKS, new_values).owner.revision == NEW

    parent = {"argocd.argoproj.io/tracking-id": "root:argoproj.io/Application:argocd/store"}
    new_chart = application(["1.0", OLD], ["2.0", OLD], sources=sources, annotations=parent)
    assert synced(ARGO_MARKS, new_chart).owner.revision == ""
    owner = synced(ARGO_MARKS, new_chart, application(NEW, LATER, name="root")).owner
    assert (owner.name, owner.revision) == ("store", LATER)


def test_a_flux_commit_is_a_change_only_if_it_changed_the_workload():
    marks, known = flux_marks("kustomize", "apps"), {}

    def read(commit, image, manager="kustomize-controller"):
        made = web(marks, manager, image=image)
        parts = list(parts_of(made).values())
        found = under_gitops(parts, parts[0].owner, synced(marks, *flux_objects(commit)), known)
        changed = {
            it.name: it for it in found if it.key in known and known[it.key].content != it.content
        }
        known.update({it.key: it for it in found})
        return changed

    read(OLD, "app:1")
    assert read(NEW, "app:1") == {}
    changed = read(LATER, "app:2")
    assert changed.keys() == {"image", "apps"}
    assert (changed["image"].owner.previous, changed["image"].owner.revision) == (NEW, LATER)
    assert read(LATER, "app:3", "kubectl-set")["image"].owner.revision == ""


def test_flux_owns_a_release_that_it_installed_with_helm():
    assert owner_from_metadata({"annotations": HELM_MARKS}) == RELEASE
    assert (
        owner_from_metadata({"annotations": HELM_MARKS, **flux_marks("helm", "web")}).tool == "flux"
    )


@pytest.mark.parametrize("tool", ["helm", "argo-cd", "flux"])
@pytest.mark.parametrize("is_release", [True, False])
def test_no_advice_is_one_that_the_owner_would_undo(tool, is_release):
    owner = replace(RELEASE, tool=tool)
    for kind in OrchestratorFindingKind:
        finding = OrchestratorFinding(kind, "Deployment web").in_words
        advice = remedy_for_workload(finding, BINDING, owner, is_release=is_release)
        assert "rollout undo" not in advice
        assert "--replicas" not in advice
        assert ("helm --namespace shop rollback shop" in advice) == (
            tool == "helm" and (is_release or kind is OrchestratorFindingKind.NO_IMAGE)
        )


def revision_part(number, **digests):
    contents = Contents({f"Deployment {name}": it for name, it in digests.items()}, ())
    return helm_releases.release_part(
        "web", BINDING, RELEASE, Revision(number, "deployed"), contents, None
    )


@pytest.mark.parametrize(
    ("current", "history", "objection"),
    [
        (revision_part(2, web="b", api="b"), {1: "superseded", 2: "failed"}, ""),
        (revision_part(3, web="c", api="a"), {1: "superseded", 3: "deployed"}, ""),
        (
            revision_part(3, web="b", api="b"),
            {1: "superseded", 3: "deployed"},
            "a rollback of several",
        ),
        (
            revision_part(2, web="b"),
            {1: "deployed", 2: "pending-upgrade"},
            "the Helm release shop is pending",
        ),
        (revision_part(2, web="b"), {2: "deployed"}, "Helm no longer has revision 1"),
    ],
)
def test_when_a_helm_rollback_is_refused(current, history, objection):
    revisions = [Revision(*it) for it in history.items()]
    found = helm_releases.rollback_objection(
        BINDING, current, revision_part(1, web="a", api="a"), revisions
    )
    assert found.startswith(objection)
    assert bool(found) == bool(objection)


def test_jobs_of_an_upgrade_and_migrating_init_containers_count_as_migrations():
    def hook(name, when):
        return (
            f"---\nkind: Job\nmetadata: {{name: {name}, annotations: {{helm.sh/hook: '{when}'}}}}\n"
        )

    def starts_with(name, command):
        spec = f"{{template: {{spec: {{initContainers: [{{name: a, command: {command}}}]}}}}}}"
        return f"---\nkind: Deployment\nmetadata: {{name: {name}}}\nspec: {spec}\n"

    manifest = starts_with("web", "[flask, db, upgrade]") + starts_with("api", "[sleep, 1]")
    hooks = hook("prepare", "pre-install,pre-upgrade") + hook("smoke", "test")

    assert helm_releases.contents_of(manifest, hooks).migrations == (
        "Deployment web",
        "Job prepare",
    )
