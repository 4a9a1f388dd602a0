title: the cache is full of entries that never expire, and rejects writes
description: >-
  An export fills the cache. Reads still work, but writes fail.
configuration:
  service: redis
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
        fault: {type: fill-cache, service: "${service}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the exported entries are deleted
    truth:
      - {service: redis, kind: used-up, repairs: [cache-mb, flush-cache]}
