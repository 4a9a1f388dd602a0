title: a service hangs (SIGSTOP)
description: >-
  The process keeps its connections open but does not respond, as in a deadlock. Its callers time
  out.
configuration:
  service: payments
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
        fault: {type: hang, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the process is resumed
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: gateway}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    truth:
      - {service: "${service}", kind: hang, repairs: [restart-service]}
