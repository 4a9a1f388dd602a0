{{/* Checks that the engine still publishes state updates. A hung engine returns 503 or does not respond. */}}
{{- define "incident-commander.engine-answers" -}}
import http.client as h; c = h.HTTPConnection('127.0.0.1', 8700, timeout=5); c.request('GET', '/healthz'); exit(c.getresponse().status != 200)
{{- end -}}

{{/* A live actuator replies to an empty request on its freeze socket with an error message. */}}
{{- define "incident-commander.actuator-answers" -}}
import os, socket as s; os.chdir('{{ . }}'); c = s.socket(s.AF_UNIX); c.settimeout(5); c.connect('freeze.sock'); c.shutdown(s.SHUT_WR); exit(not c.recv(1))
{{- end -}}
