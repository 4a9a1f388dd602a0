title: "a healthy release is deployed: any action is wrong"
description: >-
  A new version starts without user impact and writes a few new log lines.
configuration:
  service: orders
  release: 1.1.0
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
        fault: {type: ship, service: "${service}", release: "${release}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the previous release is deployed again
    cases:
      - {service: cart, release: 1.0.1}
      - {service: catalog, release: 1.0.1}
      - {service: gateway, release: 1.0.1}
      - {service: gateway, release: 1.1.0}
      - {service: inventory, release: 1.1.0}
      - {service: orders, release: 1.1.0}
      - {service: payments, release: 1.0.1}
