title: the link to a healthy service becomes slow
description: >-
  Every response is delayed by more than a second, which violates the latency SLO. Restarting either
  side does not help.
configuration:
  caller: gateway
  service: catalog
  latency_ms: 1300
steady-state-hypothesis:
  title: Customers are served
  probes:
    - type: probe
      name: customers-are-served
      tolerance: true
      provider: {type: python, module: chaos.drill.toolkit, func: customers_are_served}
method:
  - type: action
    name: inject-the-fault
    pauses: {after: 30}
    provider:
      type: python
      module: chaos.drill.toolkit
      func: put_in
      arguments:
        fault:
          type: spoil-link
          caller: "${caller}"
          service: "${service}"
          toxic: {type: latency, attributes: {latency: "${latency_ms}", jitter: 100}}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the delay is removed
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: orders}
    between:
      latency_ms: [1100, 1800]
    truth:
      - {service: "${service}", kind: slow, repairs: [route]}
