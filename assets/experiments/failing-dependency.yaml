title: every response of a service arrives as an error (500 to 504)
description: >-
  A proxy between two services returns errors, while the called service works and counts no errors.
  No release is at fault, and a restart does not help.
configuration:
  caller: orders
  service: payments
  status: 500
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
        fault:
          type: spoil-link
          caller: "${caller}"
          service: "${service}"
          toxic: {type: http_status, attributes: {status: "${status}"}}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: responses arrive unchanged
    cases:
      - {caller: gateway, service: cart}
      - {caller: gateway, service: catalog}
      - {caller: orders, service: inventory}
      - {caller: orders, service: payments}
    between:
      status: [500, 504]
    truth:
      - {service: "${service}", kind: unreachable, repairs: [route]}
