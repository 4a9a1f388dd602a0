# The file that `main.py connect --no-start` writes about your services: --set-file settings=incident-commander.toml
# From it come the namespaces that are watched, and the right to restart exactly the workloads that it names.
settings: ""

image:
  repository: ""           # a registry that your nodes reach
  tag: ""                  # or a digest, "sha256:…"; without it, the chart's own release
  pullPolicy: IfNotPresent
imagePullSecrets: []       # [{ name: registry }]

# Ledger, keys and tokens. The claim stays when the release is uninstalled.
persistence:
  size: 2Gi
  storageClass: ""         # the cluster's default
  existingClaim: ""        # one of yours instead

# Telemetry of other pods comes in over TLS only. Name a Secret of the type kubernetes.io/tls, and a Service leads there.
telemetry:
  tlsSecret: ""

# What [notify] and [llm] need, as variables of the engine: [{ secretRef: { name: pager } }]
envFrom: []

resources:
  engine:                  # with its five agents and their bus
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 1536Mi }
  actuator:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }

# Lets it list nodes, namespaces, cluster roles and webhooks, which explain why pods do not work. It may do without.
clusterRights: true

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
