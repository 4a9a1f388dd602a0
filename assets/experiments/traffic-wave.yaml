title: "traffic rises within the shop's capacity: any action is wrong"
description: >-
  Traffic rises by half for half a minute. All services are busier, but every request is served.
configuration:
  rate: 12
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
        fault: {type: crowd, service: gateway, rate: "${rate}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the additional customers leave
    between:
      rate: [8, 14]
