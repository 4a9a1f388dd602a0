title: a service's database password has expired
description: >-
  The database suddenly rejects the service. The service is otherwise healthy, and a restart does
  not help. An operator must renew the password.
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
        fault: {type: expire, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the same password is valid again
    cases:
      - {service: catalog}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    truth:
      - {service: "${service}", kind: refused, repairs: []}
