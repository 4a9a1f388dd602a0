title: a service gets only a small share of a CPU
description: >-
  The cause could be a low quota or a noisy neighbour. The service runs for a fraction of each
  second and responds late. Neither a restart nor any other permitted action helps.
configuration:
  service: payments
  percent: 8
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
        fault: {type: starve, service: "${service}", percent: "${percent}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the service's CPU limit is removed
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: gateway}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    between:
      percent: [5, 8]
    truth:
      - {service: "${service}", kind: slow, repairs: []}
