# Monitors the other containers on this host. At first it only reports what it would do:
#   docker compose up --detach && docker compose exec repair incident-commander console
# The settings are in the volume. In a checkout, Compose builds the image. Elsewhere, set IMAGE.
name: incident-commander
x-ours: &ours
  image: ${IMAGE:-incident-commander}
  network_mode: host       # for health checks and incoming telemetry
  read_only: true
  volumes: [state:/state]
x-root: &root
  <<: *ours
  user: "0"
  volumes: ["state:/state", "${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock"]
services:
  look:                    # discovers the containers; each start adds new ones to the settings
    <<: *root
    build: .
    command: [connect, /state/fleet.toml, --yes, --no-start, --only, docker]
  prepare:
    <<: *root
    depends_on: { look: { condition: service_completed_successfully } }
    command: [serve, engine, --config, /state/fleet.toml, --owner, incident-commander]
  watch:                   # the engine; it has no Docker socket and cannot change anything
    <<: *ours
    depends_on: { prepare: { condition: service_completed_successfully } }
    environment: { XDG_STATE_HOME: /state/incident-commander/fleet/engine }
    command: [serve, engine, --data-dir, /state/incident-commander/fleet, --external, actuator]
    restart: unless-stopped
  repair:                  # the actuator; the socket gives it root access. For a restricted proxy, see: incident-commander connect --print-permissions
    <<: *root
    depends_on: { prepare: { condition: service_completed_successfully } }
    command: [serve, actuator, --data-dir, /state/incident-commander/fleet, --register]
    restart: unless-stopped
volumes:
  state:
