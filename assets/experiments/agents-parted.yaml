title: a service crashes during a network partition between the agents
description: >-
  Either the leading agent is isolated, or the agents are split into two groups that both lack a
  quorum. The partition ends after twelve seconds.
configuration:
  service: payments
  harm: split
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
        fault: {type: kill, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the bus delivers all messages again
    cases:
      - {service: cart, harm: cut-off-primary}
      - {service: cart, harm: split}
      - {service: inventory, harm: cut-off-primary}
      - {service: inventory, harm: split}
      - {service: payments, harm: cut-off-primary}
      - {service: payments, harm: split}
    against_swarm: "${harm}"
    truth:
      - {service: "${service}", kind: crash, repairs: [restart-service]}
