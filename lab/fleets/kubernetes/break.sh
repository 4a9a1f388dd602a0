#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios deploy or edit.
set -u
tr '\0' '\n' </proc/1/environ | grep -qx container=reference-fleet || { echo "Run this inside run.sh." >&2; exit 2; }
. "$(dirname "$0")/files/workloads.sh"

library() { admin --namespace library "$@"; }
office() { admin --namespace office "$@"; }
rolled_out() { "$1" rollout status "deployment/$2" --timeout=120s; }
# lacks_pods NAME...: succeed if one of these Deployments in office has fewer ready pods than it should.
lacks_pods() { office get deployments "$@" -o custom-columns=:.spec.replicas,:.status.readyReplicas --no-headers | awk '$1 != $2 { bad = 1 } END { exit !bad }'; }
pod_spec() { office patch deployment "$1" -p "{\"spec\": {\"template\": {\"spec\": $2}}}"; }
select_track() { library patch service index -p "{\"spec\": {\"selector\": {\"track\": \"$1\"}}}"; }
use_up_readers() { library exec deployment/index -- sh -c 'echo "no free reader after 5000 ms: all 16 index readers are in use" >/tmp/fault'; }
demand_limits() { office create quota memory --hard=limits.memory=4Gi && office delete pods -l app=mailer --wait=false; }

drop_quota() {
  office delete quota memory
  # The ReplicaSet retries with a growing delay, but at once when it is scaled.
  office scale deployment/mailer --replicas=2 && office scale deployment/mailer --replicas=1 && rolled_out office mailer
}

# call_index HOST: make search call the index at HOST.
call_index() {
  library patch configmap search -p "{\"data\": {\"BACKEND_URLS\": \"http://$1:8000/\"}}" &&
    library rollout restart deployment/search && rolled_out library search
}

two_bad_releases() {
  office apply -f - <<YAML
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: archive}
spec: {storageClassName: cold-storage, accessModes: [ReadWriteOnce], resources: {requests: {storage: 5Gi}}}
YAML
  pod_spec exporter '{"nodeSelector": {"pool": "batch"}}' &&
    pod_spec archiver '{"volumes": [{"name": "archive", "persistentVolumeClaim": {"claimName": "archive"}}]}'
}

undo_two_releases() {
  pod_spec exporter '{"nodeSelector": null}'
  pod_spec archiver '{"volumes": [{"name": "archive", "$patch": "delete"}]}'
  office delete persistentvolumeclaim archive --wait=false
  rolled_out office exporter && rolled_out office archiver
}

case "$1 $2" in
  *" state") admin get deployments -A -o jsonpath='{.items[*].spec.template.spec}' | sha256sum ;;

  "rollout on") library set image deployment/frontend frontend=local/library:2 && rolled_out library frontend ;;
  # A deleted workload leaves the fleet after 30 s, which must fall within the scenario.
  "remove on") office delete deployment fax && sleep 20 ;;
  "rollout off" | "remove off") ;;

  "anti-affinity on") office scale deployment/reminders --replicas=3 ;;
  "anti-affinity check") lacks_pods reminders ;;
  "anti-affinity off") office scale deployment/reminders --replicas=1 ;;

  "selector on") select_track canary ;;
  "selector off") select_track stable ;;

  "quota on") demand_limits ;;
  "quota check") lacks_pods mailer ;;
  "quota off") drop_quota ;;

  "two-faults on") demand_limits && sleep 20 && use_up_readers ;;
  "two-faults off") rolled_out library index && library exec deployment/index -- rm -f /tmp/fault; drop_quota ;;

  "wrong-address on") call_index indexer ;;
  "wrong-address off") call_index index ;;

  "argo-release on") sync_covers 's/library:1/library:2/; s/"20"/"auto"/' ;;
  "argo-release off") sync_covers && rolled_out library covers ;;

  "two-releases on") two_bad_releases ;;
  "two-releases check") lacks_pods exporter archiver ;;
  "two-releases off") undo_two_releases ;;

  "new-workload on") deployment office fines RollingUpdate | sed /PAGE_SIZE/d | admin apply -f - ;;
  "new-workload check") lacks_pods fines ;;
  "new-workload off") office delete deployment fines ;;

  *) echo "Unknown scenario or verb: $*" >&2; exit 2 ;;
esac
