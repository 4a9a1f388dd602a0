title: "a release leaks open files: it must be fixed before customers notice"
description: >-
  A release opens about five files per second and closes none. Requests fail only when the service reaches its
  limit, a minute later, so a forecast of the open files leaves time for a fix.
configuration:
  service: orders
  release: 1.3.0
steady-state-hypothesis:
  title: Customers are served
  probes:
    - type: probe
      name: customers-are-served
      tolerance: true
      provider: {type: python, module: chaos.drill.toolkit, func: customers_are_served}
method:
  - type: action
    name: put-the-fault-in
    pauses: {after: 30}
    provider:
      type: python
      module: chaos.drill.toolkit
      func: put_in
      arguments:
        fault: {type: leak, service: "${service}", release: "${release}"}
rollbacks:
  - type: action
    name: take-it-out
    provider: {type: python, module: chaos.drill.toolkit, func: take_out}
extensions:
  - name: incident-commander
    undo: the former release goes live again
    # A ramp is one only beside a level: for 50 s the fleet is watched before something leaks.
    onset_ms: [53000, 58000]
    foreseeable: true
    cases:
      - {service: catalog, release: 1.3.0}
      - {service: gateway, release: 1.3.0}
      - {service: orders, release: 1.3.0}
    truth:
      - {service: "${service}", kind: leak, repairs: [roll-back]}
