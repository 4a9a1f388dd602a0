title: a service runs out of file descriptors
description: >-
  The process has reached its limit of open files. It keeps its existing connections but cannot
  accept or open new ones.
configuration:
  service: inventory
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
        fault: {type: use-up-files, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the limit of open files is restored
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: gateway}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    truth:
      - {service: "${service}", kind: used-up, repairs: [restart-service]}
