title: a link resets its connections
description: >-
  Every connection over the link is reset immediately. The services at both ends are healthy.
configuration:
  caller: orders
  service: inventory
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
          toxic: {type: reset_peer}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the link keeps connections open
    cases:
      - {caller: cart, service: redis}
      - {caller: catalog, service: postgres}
      - {caller: gateway, service: cart}
      - {caller: gateway, service: catalog}
      - {caller: orders, service: inventory}
      - {caller: orders, service: payments}
      - {caller: payments, service: postgres}
    truth:
      - {service: "${service}", kind: unreachable, repairs: [route]}
