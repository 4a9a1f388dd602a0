title: traffic exceeds the capacity of one replica of a service
description: >-
  Traffic rises by a third, and all the additional customers buy. Requests queue up at a service
  whose replicas each have a fixed capacity. Nothing is broken.
configuration:
  service: payments
  rate: 11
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
        fault: {type: surge, service: "${service}", rate: "${rate}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the additional customers leave
    # The agents need a baseline of normal traffic before they can detect a surge.
    onset_ms: [20000, 26000]
    cases:
      - {service: payments}
      - {service: inventory}
    between:
      rate: [10, 12]
    truth:
      - {service: "${service}", kind: overloaded, repairs: [replicas]}
