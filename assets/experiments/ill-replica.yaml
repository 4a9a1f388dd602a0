title: one of a service's two runs stands still; the other carries on
description: >-
  Half of the connections go to a replica that accepts them and never responds. The service itself is healthy, and
  restarting it costs more than routing around that replica.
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
    name: put-the-fault-in
    provider:
      type: python
      module: chaos.drill.toolkit
      func: put_in
      arguments:
        fault: {type: hang-one, service: "${service}"}
rollbacks:
  - type: action
    name: take-it-out
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the run goes on, and the service runs once again
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: inventory}
      - {service: payments}
    truth:
      - {service: "${service}", kind: hang, repairs: [instance, restart-service]}
