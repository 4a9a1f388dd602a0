# Settings for linting the templates: cfn-lint --config-file infra/cfnlint.yaml -- TEMPLATES
ignore_checks:
  # The CDK declares dependencies that references already imply. That is harmless.
  - W3005
  # Zones are hard-coded on purpose: the agents' placement decides whether a quorum survives a zone failure.
  - W3010
  # The Tunnel stack outputs its task's subnet, because tunnel users may read no other stack.
  - W6001
