title: "a link drops all packets: connections open but get no response"
description: >-
  Packets on one link disappear, as with a wrong firewall rule. Both ends are healthy, and all other
  callers can reach the service.
configuration:
  caller: orders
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
        fault:
          type: spoil-link
          caller: "${caller}"
          service: "${service}"
          toxic: {type: timeout}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the link passes all packets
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
