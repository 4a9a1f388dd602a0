# The settings file that `incident-commander connect --no-start` writes: --set-file settings=incident-commander.toml
# It determines the monitored namespaces. The chart grants permission to restart only the workloads in it,
# and all workloads of the namespaces whose [[kubernetes]] table has mode = "policy".
settings: ""

image:
  repository: ""           # a registry that your nodes can pull from
  tag: ""                  # or a digest, "sha256:…" (default: the chart's version)
  pullPolicy: IfNotPresent
imagePullSecrets: []       # [{ name: registry }]

# Ledger, keys and tokens. The claim is kept when the release is uninstalled.
persistence:
  size: 2Gi
  storageClass: ""         # default: the cluster's default class
  existingClaim: ""        # use this claim instead of creating one

# Other pods can send telemetry only over TLS. Set a Secret of type kubernetes.io/tls to create a Service for it.
telemetry:
  tlsSecret: ""

# Environment variables for the engine, such as secrets for [notify] and [llm]: [{ secretRef: { name: pager } }]
envFrom: []

resources:
  engine:                  # includes the five agents and the message bus
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 1536Mi }
  actuator:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# Optional permission to list nodes, namespaces, cluster roles and webhooks, which helps to diagnose failing pods.
# It also covers the objects of Argo CD and Flux, which name the repository and commit of a change.
clusterRights: true

# A ClusterRole for Helm rollbacks in the monitored namespaces: "edit", or "admin" if your charts contain roles.
# Both can read Secrets. The image must also contain helm. Without this, you are told the helm command to run.
helmRole: ""

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
