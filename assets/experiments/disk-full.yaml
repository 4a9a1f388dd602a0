title: the disk under the orders table is full
description: >-
  Reads work, but writes that need more space fail. Restarting the database does not help.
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
        fault: {type: fill-disk, service: postgres}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the space is freed, and the table moves back to its usual disk
    needs: [root, mount]
    truth:
      - {service: postgres, kind: used-up, repairs: []}
