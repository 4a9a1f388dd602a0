name: tracker
x-app: &app
  image: redmine:${TAG}
  env_file: app.env
  volumes: [files:/var/lib/redmine/default/files]
services:
  proxy:
    image: haproxy:2.6
    restart: unless-stopped
    ports: ["80:80"]
    volumes: [./haproxy:/usr/local/etc/haproxy:ro]
    depends_on: [web]
  web:
    <<: *app
    restart: unless-stopped
    deploy: {replicas: 2}
    ulimits: {data: 1300000000}   # Replaces mem_limit, which needs the memory cgroup controller.
    depends_on:
      db: {condition: service_healthy}
      redis: {condition: service_started}
      migrate: {condition: service_completed_successfully}
    healthcheck: {test: [CMD, curl, -fsS, -o, /dev/null, "http://localhost:3000/robots.txt"], interval: 15s, timeout: 5s, retries: 3, start_period: 60s}
  worker:
    <<: *app
    restart: unless-stopped
    command: [bundle, exec, sidekiq, -c, "2", -q, default, -q, mailers]
    depends_on:
      redis: {condition: service_started}
      migrate: {condition: service_completed_successfully}
  migrate:
    <<: *app
    command: [ruby, bin/rake, "db:migrate", SCHEMA=/dev/null]
    depends_on:
      db: {condition: service_healthy}
  db:
    image: postgres:15
    restart: unless-stopped
    volumes: [pgdata:/var/lib/postgresql/data]
    healthcheck: {test: [CMD, /usr/lib/postgresql/15/bin/pg_isready, -U, redmine], interval: 10s, timeout: 5s, retries: 5}
  redis:
    image: redis:7
    restart: unless-stopped
    volumes: [redis:/data]
  mail:
    image: mailsink:1
    restart: unless-stopped
  backup:
    image: postgres:15
    restart: unless-stopped
    init: true
    user: root
    environment: {PGHOST: db, PGUSER: redmine, PGPASSWORD: made-up}
    volumes: [backups:/backups]
    stop_signal: SIGTERM
    command: [sh, -c, "while sleep 300; do pg_dump -Fc -f /backups/latest.dump redmine && echo backup done; done"]
volumes: {pgdata: {}, files: {}, redis: {}, backups: {}}
