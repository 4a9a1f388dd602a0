# Functions that print the library's manifests, and `admin`, which runs kubectl as the cluster's administrator.
admin() { kubectl --kubeconfig "$OUT/cluster/admin.conf" "$@"; }

# deployment NAMESPACE NAME STRATEGY [URL...]: print a Deployment whose page needs the pages at the URLs, and its ConfigMap.
# The cluster has no DNS, so hostAliases gives the Services' addresses.
deployment() {
  cat <<YAML
---
apiVersion: v1
kind: ConfigMap
metadata: {name: $2, namespace: $1}
data: {BACKEND_URLS: "${*:4}"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: $2, namespace: $1, labels: {app: $2}}
spec:
  replicas: 1
  strategy: {type: $3}
  selector: {matchLabels: {app: $2}}
  template:
    metadata: {labels: {app: $2, track: stable}}
    spec:
      hostAliases:
        - {ip: 10.96.1.2, hostnames: [search]}
        - {ip: 10.96.1.3, hostnames: [index]}
        - {ip: 10.96.1.4, hostnames: [covers]}
      volumes: [{name: app, configMap: {name: app, defaultMode: 0755}}]
      containers:
        - name: $2
          image: local/library:1
          command: [sh, /app/server.sh]
          env:
            - {name: NAME, value: $2}
            - {name: PAGE_SIZE, value: "20"}
          envFrom: [{configMapRef: {name: $2}}]
          ports: [{name: http, containerPort: 8000}]
          readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 4, timeoutSeconds: 4}
          volumeMounts: [{name: app, mountPath: /app}]
YAML
}

# service NAME ADDRESS [NODE_PORT]: print a Service in the namespace library.
service() {
  cat <<YAML
---
apiVersion: v1
kind: Service
metadata: {name: $1, namespace: library}
spec:
  ${3:+type: NodePort}
  clusterIP: $2
  selector: {app: $1, track: stable}
  ports: [{name: http, port: 8000${3:+, nodePort: $3}}]
YAML
}

# sync_covers [SED_SCRIPT]: apply covers as Argo CD does, with its tracking annotation and its field manager.
sync_covers() {
  deployment library covers Recreate |
    sed -e "/^metadata:/s|}\$|, annotations: {argocd.argoproj.io/tracking-id: 'library-live:apps/Deployment:library/covers'}}|" -e "${1:-}" |
    admin apply --server-side --force-conflicts --field-manager=argocd-controller -f -
}

# The workloads that no visit depends on.
back_office() {
  for name in mailer exporter archiver; do deployment office $name Recreate; done
  deployment office reminders RollingUpdate
  cat <<YAML
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: reminders}}}
YAML
}
