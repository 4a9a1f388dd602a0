title: a retry storm keeps a service down long after its trigger has ended
description: >-
  An external provider is slow for three seconds, and callers retry immediately. The provider then
  stays overloaded with requests that have already timed out.
configuration:
  service: payments
  caller: orders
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
    provider:
      type: python
      module: chaos.drill.toolkit
      func: put_in
      arguments:
        fault: {type: storm, service: "${service}", caller: "${caller}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: retries and the external provider are turned off
    cases:
      - {service: payments, caller: orders}
      - {service: inventory, caller: orders}
    truth:
      - {service: "${service}", kind: overloaded, repairs: [admitted, retries]}
