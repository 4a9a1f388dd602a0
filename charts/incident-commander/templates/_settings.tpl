{{/* The settings for use inside the cluster: without kubectl contexts, and with the ingest endpoint open to other pods. */}}
{{- define "incident-commander.settings" -}}
{{- $text := required "settings are missing: create them with `incident-commander connect --no-start`, then add --set-file settings=incident-commander.toml" .Values.settings -}}
{{- include "incident-commander.check" (fromToml $text) -}}
{{- $text = regexReplaceAll `(?m)(\bcontext\s*=\s*)("[^"\n]*"|'[^'\n]*')` $text `${1}""` -}}
{{- if .Values.telemetry.tlsSecret -}}
{{-   $table := include "incident-commander.ingestTable" (fromToml $text) -}}
{{-   if not (dig $table "host" "" (fromToml $text)) -}}
{{-     $host := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{-     $names := list .Release.Name $host (printf "%s.svc" $host) (printf "%s.svc.cluster.local" $host) -}}
{{-     $open := printf "host = \"0.0.0.0\"\ncertificate = \"/tls/tls.crt\"\nkey = \"/tls/tls.key\"\nnames = %s" (toJson $names) -}}
{{-     if regexMatch (printf `(?m)^\[%s\]` $table) $text -}}
{{-       $text = regexReplaceAll (printf `(?m)^\[%s\].*$` $table) $text (printf "${0}\n%s" $open) -}}
{{-     else -}}
{{-       $text = printf "%s\n\n[%s]\n%s\n" (trimSuffix "\n" $text) $table $open -}}
{{-     end -}}
{{-   end -}}
{{- end -}}
{{- $text -}}
{{- end -}}

{{/* The name of the ingest table in the settings. Settings from an earlier release can have its former name. */}}
{{- define "incident-commander.ingestTable" -}}
{{- if hasKey . "doors" }}doors{{ else }}ingest{{ end -}}
{{- end -}}

{{/* Rejects settings that refer to other files or other clusters, which the pod cannot reach. */}}
{{- define "incident-commander.check" -}}
{{- with .Error }}{{ fail (printf "settings: invalid TOML: %s" .) }}{{ end -}}
{{- range $table, $file := pick . "fleet" "policy" -}}
{{-   fail (printf "settings: %s = %q refers to another file, which is not in the pod; copy its tables into the settings file" $table $file) -}}
{{- end -}}
{{- $contexts := list -}}
{{- range include "incident-commander.bound" . | fromJsonArray }}{{ $contexts = append $contexts (.context | default "") }}{{ end -}}
{{- range .kubernetes }}{{ $contexts = append $contexts (.context | default "") }}{{ end -}}
{{- if gt (len (uniq $contexts)) 1 -}}
{{-   fail (printf "settings: the services are in several clusters (%s); install one release per cluster, each with its own settings file" (uniq $contexts | sortAlpha | join ", ")) -}}
{{- end -}}
{{- end -}}

{{/* The Kubernetes resources that the settings bind services to. */}}
{{- define "incident-commander.bound" -}}
{{- $all := values (.resources | default dict) -}}
{{- range .service }}{{ $all = append $all (.resource | default dict) }}{{ end -}}
{{- $bound := list -}}
{{- range $all }}{{ if eq (.type | default "") "kubernetes" }}{{ $bound = append $bound . }}{{ end }}{{ end -}}
{{- toJson $bound -}}
{{- end -}}

{{/* The names of all workloads that the settings bind, by namespace and kind. A watched namespace may have none. */}}
{{- define "incident-commander.workloads" -}}
{{- $places := dict -}}
{{- range include "incident-commander.settings" . | fromToml | include "incident-commander.bound" | fromJsonArray -}}
{{-   $kinds := get $places .namespace | default dict -}}
{{-   $kind := .kind | default "Deployment" | lower -}}
{{-   $names := append (get $kinds $kind | default list) .deployment | uniq | sortAlpha -}}
{{-   $_ := set $places .namespace (set $kinds $kind $names) -}}
{{- end -}}
{{- range (include "incident-commander.settings" . | fromToml).kubernetes -}}
{{-   range .namespaces }}{{ $_ := set $places . (get $places . | default dict) }}{{ end -}}
{{- end -}}
{{- toJson $places -}}
{{- end -}}

{{/* The watched namespaces whose new workloads follow the policy, so that any workload in them may be changed. */}}
{{- define "incident-commander.wholeNamespaces" -}}
{{- $names := list -}}
{{- range (include "incident-commander.settings" . | fromToml).kubernetes -}}
{{-   if eq (.mode | default "") "policy" }}{{ $names = concat $names .namespaces }}{{ end -}}
{{- end -}}
{{- toJson $names -}}
{{- end -}}
