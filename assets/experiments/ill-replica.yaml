title: one of a service's two replicas hangs
description: >-
  Half of the connections go to a replica that accepts them and never responds. Taking that replica
  out of rotation costs less than restarting the service.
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
    provider:
      type: python
      module: chaos.drill.toolkit
      func: put_in
      arguments:
        fault: {type: hang-one, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the replica is resumed, and the service returns to one replica
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: inventory}
      - {service: payments}
    truth:
      - {service: "${service}", kind: hang, repairs: [instance, restart-service]}
