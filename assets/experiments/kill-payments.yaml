title: the payments service is killed (SIGKILL)
description: >-
  The process exits suddenly, and no supervisor restarts it. Every order needs a payment, so no
  customer can buy anything.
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
        fault: {type: kill, service: payments}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the service is restarted
    truth:
      - {service: payments, kind: crash, repairs: [restart-service]}
