title: "nothing is broken: any action is wrong"
description: >-
  Normal customer traffic runs for half a minute.
steady-state-hypothesis:
  title: Customers are served
  probes:
    - type: probe
      name: customers-are-served
      tolerance: true
      provider: {type: python, module: chaos.drill.toolkit, func: customers_are_served}
method: []
extensions:
  - name: incident-commander
    undo: there is nothing to undo
