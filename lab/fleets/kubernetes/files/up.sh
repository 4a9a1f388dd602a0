# Deploy the library, and give the fleet's user the least permissions that Incident Commander asks for.
set -euo pipefail
. "$HERE/files/workloads.sh"
for namespace in library office; do
  admin create namespace $namespace
  admin -n $namespace create configmap app --from-file="$HERE/files/app"
done
{
  service frontend 10.96.1.1 30080
  service search 10.96.1.2
  service index 10.96.1.3
  service covers 10.96.1.4
  deployment library frontend RollingUpdate http://search:8000/ http://covers:8000/
  deployment library search Recreate http://index:8000/
  deployment library index RollingUpdate
  deployment office fax Recreate
  back_office
} | admin apply -f -
sync_covers

ip route add local 10.96.1.0/24 dev lo
KUBECONFIG=$OUT/cluster/admin.conf setsid -f "$PYTHON" "$HERE/files/service_proxy.py" library >"$OUT/proxy.log" 2>&1
for namespace in library office; do admin -n $namespace wait --for=condition=available deployment --all --timeout=240s; done

KUBECONFIG=$OUT/cluster/admin.conf "$PYTHON" "$HERE/../../../main.py" connect --only kubernetes --print-permissions >permissions.yaml
admin apply -f permissions.yaml
home=$(admin get serviceaccounts -A --field-selector metadata.name=incident-commander -o jsonpath='{.items[0].metadata.namespace}')
admin -n "$home" apply -f - <<YAML
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: {name: login, annotations: {kubernetes.io/service-account.name: incident-commander}}
YAML
for _ in $(seq 60); do
  token=$(admin -n "$home" get secret login -o jsonpath='{.data.token}' | base64 -d)
  [ -z "$token" ] || break
  sleep 1
done
install -D -m 600 "$OUT/cluster/admin.conf" ~/.kube/config
kubectl config unset users
kubectl config set-credentials incident-commander --token="${token:?The service account got no token.}"
kubectl config set-context --current --user=incident-commander
