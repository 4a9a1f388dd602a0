title: "a healthy service floods its log with warnings: any action is wrong"
description: >-
  The log has hundreds of new warnings, but no customer is affected.
configuration:
  service: catalog
  lines: 300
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
          type: write-log
          service: "${service}"
          message: cache entry evicted before its time
          lines: "${lines}"
          seconds: 20
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: nothing, the lines stay
    cases:
      - {service: cart}
      - {service: catalog}
      - {service: gateway}
      - {service: inventory}
      - {service: orders}
      - {service: payments}
    between:
      lines: [200, 600]
