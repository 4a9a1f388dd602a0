title: a healthy release is deployed just before another service crashes
description: >-
  The latest change is usually the first suspect, but here it is not the cause.
configuration:
  changed: orders
  release: 1.1.0
  service: cart
  pause_s: 5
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
          type: several
          parts:
            - fault: {type: ship, service: "${changed}", release: "${release}"}
            - after_s: "${pause_s}"
              fault: {type: kill, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the service is restarted, then the previous release is deployed again
    cases:
      - {changed: cart, release: 1.0.1, service: payments}
      - {changed: catalog, release: 1.0.1, service: orders}
      - {changed: inventory, release: 1.1.0, service: catalog}
      - {changed: orders, release: 1.1.0, service: cart}
      - {changed: payments, release: 1.0.1, service: inventory}
    between:
      pause_s: [3, 8]
    truth:
      - {service: "${service}", kind: crash, repairs: [restart-service]}
