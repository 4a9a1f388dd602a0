title: a service's host name stops resolving
description: >-
  The service is healthy and listening, but lookups of its name fail.
configuration:
  service: cart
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
        fault: {type: lose-name, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the name resolves again
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    truth:
      - {service: "${service}", kind: unreachable, repairs: []}
