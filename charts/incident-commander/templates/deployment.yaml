{{- /* `connect --install` applies the same objects. tests/unit/config/discovery/test_chart.py compares them. */ -}}
{{- $name := .Release.Name -}}
{{- $settings := include "incident-commander.settings" . -}}
{{- $config := printf "/config/%s.toml" $name -}}
{{- $run := printf "/state/incident-commander/%s" $name -}}
{{- $repository := required "set an image that your nodes can pull: --set image.repository=REGISTRY/incident-commander" .Values.image.repository -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- $image := printf "%s%s%s" $repository (ternary "@" ":" (hasPrefix "sha256:" $tag)) $tag -}}
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }}, namespace: {{ .Release.Namespace }} }
data:
  {{- dict (printf "%s.toml" $name) $settings | toYaml | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: {{ $name }}, namespace: {{ .Release.Namespace }}, labels: { incident-commander/ignore: "true" } }
spec:
  replicas: 1
  strategy: { type: Recreate }         # two engines would share one ledger
  selector: { matchLabels: { app: {{ $name }} } }
  template:
    metadata:
      labels: { app: {{ $name }} }
      annotations: { checksum/settings: {{ sha256sum $settings }} }       # restarts the pod when the settings change
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10000
        runAsGroup: 10000
        fsGroup: 10000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: folder                 # Kubernetes makes volumes group-readable, and the engine rejects keys that others can read
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, -c, 'mkdir -p "$0" && chmod -R go-rw "$0"', {{ $run }}]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources.actuator | nindent 12 }}
          volumeMounts:
            - { name: state, mountPath: /state }
      containers:
        - name: {{ $name }}
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, engine, --config, {{ $config }}, --listen, "127.0.0.1:8700", --external, actuator]
          securityContext: *confined
          resources: {{- toYaml .Values.resources.engine | nindent 12 }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          startupProbe: { exec: &engine-answers { command: [python, -c, {{ include "incident-commander.engine-answers" . | quote }}] }, timeoutSeconds: 10, periodSeconds: 5, failureThreshold: 60 }
          livenessProbe: { exec: *engine-answers, timeoutSeconds: 10, periodSeconds: 20, failureThreshold: 6 }
          volumeMounts:
            - { name: config, mountPath: /config }
            - { name: state, mountPath: /state }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.telemetry.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
        - name: actuator
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, actuator, --data-dir, {{ $run }}]
          securityContext: *confined
          resources: {{- toYaml .Values.resources.actuator | nindent 12 }}
          startupProbe: { exec: &actuator-answers { command: [python, -c, {{ include "incident-commander.actuator-answers" $run | quote }}] }, timeoutSeconds: 10, periodSeconds: 5, failureThreshold: 60 }
          livenessProbe: { exec: *actuator-answers, timeoutSeconds: 10, periodSeconds: 20, failureThreshold: 6 }
          volumeMounts:
            - { name: state, mountPath: /state }
            - { name: tmp, mountPath: /tmp }
            - { name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
      volumes:
        - { name: config, configMap: { name: {{ $name }} } }
        - { name: state, persistentVolumeClaim: { claimName: {{ .Values.persistence.existingClaim | default $name }} } }
        - { name: tmp, emptyDir: {} }
        {{- with .Values.telemetry.tlsSecret }}
        - { name: tls, secret: { secretName: {{ . }} } }
        {{- end }}
        - name: token                  # the default service account volume, mounted only in the actuator
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 3607 }
              - configMap: { name: kube-root-ca.crt, items: [{ key: ca.crt, path: ca.crt }] }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
