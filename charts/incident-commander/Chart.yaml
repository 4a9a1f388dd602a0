apiVersion: v2
name: incident-commander
description: Monitors your services, finds the root cause of an outage and applies the fixes that you allow
type: application
# The release workflow replaces both versions with the release's tag.
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.20.0-0"
keywords: [incident-response, sre, on-call, observability, self-healing]
