{{- if .Values.telemetry.tlsSecret }}
{{- $settings := include "incident-commander.settings" . | fromToml }}
apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }
spec:
  selector: { app: {{ .Release.Name }} }
  publishNotReadyAddresses: true       # accept alerts even while the pod is not ready
  ports:
    - { name: otlp-https, port: 4318, targetPort: {{ dig (include "incident-commander.ingestTable" $settings) "port" 4318 $settings }} }
{{- end }}
