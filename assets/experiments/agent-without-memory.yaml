title: a service crashes while the leading agent is out of memory
description: >-
  Every memory allocation of the agent fails. The agent may keep running, or crash and be restarted.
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
        fault: {type: kill, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the agent's memory limit is removed
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: gateway}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    against_swarm: no-memory-primary
    truth:
      - {service: "${service}", kind: crash, repairs: [restart-service]}
