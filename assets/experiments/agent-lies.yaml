title: a service crashes while one agent is Byzantine
description: >-
  One of five agents is compromised. The seed selects one of nine kinds of misbehaviour.
configuration:
  service: payments
  kind: silent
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
    undo: the agent is replaced by one with a new key
    cases:
      - {service: payments, kind: conflicting_votes}
      - {service: cart, kind: message_tampering}
      - {service: orders, kind: strategic_delay}
      - {service: catalog, kind: invalid_signatures}
      - {service: inventory, kind: silent}
      - {service: gateway, kind: equivocating_primary}
      - {service: payments, kind: lying_assessor}
      - {service: cart, kind: framing}
      - {service: orders, kind: flood}
    against_swarm: "byzantine:${kind}"
    truth:
      - {service: "${service}", kind: crash, repairs: [restart-service]}
