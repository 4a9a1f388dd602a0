# One image for the demo, the console, and the engine and actuator on Docker or Kubernetes.
# The command selects what runs.
#   docker build --tag incident-commander . && docker run --rm -it incident-commander demo
FROM docker.io/library/python:3.15-slim-trixie

# tini reaps processes whose parents have died.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends docker-cli docker-compose kubectl tini \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/* \
    && groupadd --gid 10000 incident-commander \
    && useradd --uid 10000 --gid 10000 --home-dir /state --no-create-home incident-commander \
    && install --directory --owner 10000 --group 10000 --mode 1777 /state
COPY requirements/shop.txt /tmp/
RUN pip install --no-cache-dir --require-hashes --requirement /tmp/shop.txt && rm /tmp/shop.txt
# Use the wheel's layout, so that messages print the installed command. Precompile, because the directory is read-only later.
WORKDIR /opt/incident_commander
COPY . ./
RUN mv incident_commander.py __init__.py \
    && python -m compileall -q . \
    && printf '#!/bin/sh\nexec python /opt/incident_commander/main.py "$@"\n' >/usr/local/bin/incident-commander \
    && chmod 755 /usr/local/bin/incident-commander
ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 HOME=/state XDG_STATE_HOME=/state
# `connect` skips containers with this label.
LABEL incident-commander.own=true
VOLUME ["/state", "/tmp"]
WORKDIR /state
USER 10000:10000
ENTRYPOINT ["/usr/bin/tini", "--", "/usr/local/bin/incident-commander"]
