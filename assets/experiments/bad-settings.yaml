title: a configuration change makes requests fail, without a new release
description: >-
  The service's new settings have a wrong unit or name. The release is unchanged, so neither a
  restart nor a rollback helps.
configuration:
  service: payments
  configuration: r3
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
        fault: {type: configure, service: "${service}", configuration: "${configuration}"}
rollbacks:
  - type: action
    name: remove-the-fault
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the previous configuration is restored
    cases:
      - {service: cart, configuration: r3}
      - {service: catalog, configuration: r2}
      - {service: gateway, configuration: r3}
      - {service: inventory, configuration: r2}
      - {service: orders, configuration: r2}
      - {service: payments, configuration: r3}
    truth:
      - {service: "${service}", kind: bad-settings, repairs: [settings]}
