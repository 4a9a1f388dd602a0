{{- /* `connect --print-permissions` prints the same objects. tests/unit/config/discovery/test_chart.py compares them. */ -}}
{{- $name := .Release.Name -}}
{{- $home := .Release.Namespace -}}
{{- $others := list "cronjob" "job" "replicationcontroller" "rollout" -}}
{{- $whole := include "incident-commander.wholeNamespaces" . | fromJsonArray -}}
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }}, namespace: {{ $home }} }
{{- range $place, $kinds := include "incident-commander.workloads" . | fromJson }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: {{ $name }}, namespace: {{ $place }} }
rules:
  {{- range $kind, $names := $kinds }}
  {{- if not (has $kind $others) }}
  - { apiGroups: [apps], resources: [{{ $kind }}s], verbs: [get] }
  - { apiGroups: [apps], resources: [{{ $kind }}s], resourceNames: {{ toJson $names }}, verbs: [patch] }
  {{- end }}
  {{- end }}
  {{- with $kinds.statefulset }}
  {{- $pods := list }}
  {{- range $set := . }}{{ range $number := until 10 }}{{ $pods = append $pods (printf "%s-%d" $set $number) }}{{ end }}{{ end }}
  - { apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [delete] }
  {{- end }}
  {{- if has $place $whole }}
  - { apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: [get, patch] }
  {{- end }}
  - { apiGroups: [""], resources: [pods, replicationcontrollers, events, services, persistentvolumeclaims, limitranges, resourcequotas, configmaps], verbs: [list, watch] }
  - { apiGroups: [apps], resources: [deployments, replicasets, statefulsets, daemonsets, controllerrevisions], verbs: [list, watch] }
  - { apiGroups: [batch], resources: [cronjobs, jobs], verbs: [list, watch] }
  - { apiGroups: [argoproj.io], resources: [rollouts], verbs: [list, watch] }
  - { apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [list, watch] }
  - { apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: [list, watch] }
  - { apiGroups: [""], resources: [pods], verbs: [get] }
  - { apiGroups: [""], resources: [pods/log], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: {{ $name }}, namespace: {{ $place }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ $home }} }]
{{- with $.Values.helmRole }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: {{ $name }}-helm, namespace: {{ $place }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote . }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ $home }} }]
{{- end }}
{{- end }}
{{- if .Values.clusterRights }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: {{ $name }}-of-{{ $home }} }
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingressclasses], verbs: [list, watch] }
  - { apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles, clusterrolebindings], verbs: [list, watch] }
  - { apiGroups: [admissionregistration.k8s.io], resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations], verbs: [list, watch] }
  - { apiGroups: [""], resources: [namespaces], verbs: [list] }
  - { apiGroups: [argoproj.io], resources: [applications], verbs: [list] }
  - { apiGroups: [kustomize.toolkit.fluxcd.io], resources: [kustomizations], verbs: [list] }
  - { apiGroups: [helm.toolkit.fluxcd.io], resources: [helmreleases], verbs: [list] }
  - { apiGroups: [source.toolkit.fluxcd.io], resources: [gitrepositories], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: {{ $name }}-of-{{ $home }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-of-{{ $home }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ $home }} }]
{{- end }}
