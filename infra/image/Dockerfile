# One image for the engine, the agents, the actuator and the bus. The command selects what runs.
# The CDK builds it with Docker when you deploy to AWS. The emulator needs no image.
FROM public.ecr.aws/docker/library/python:3.15-slim-trixie

# User IDs start at 10000. Each replica's files on EFS belong to a different ID.
RUN groupadd --gid 10000 swarm && useradd --uid 10000 --gid swarm --no-create-home swarm \
    && for id in $(seq 10001 10013); do useradd --uid "$id" --gid swarm --no-create-home "swarm$id"; done
WORKDIR /app
COPY requirements ./requirements
RUN pip install --no-cache-dir --require-hashes -r requirements/base.txt -r requirements/aws.txt
COPY . ./
# The files may be private on the machine that builds the image, and a task cannot write bytecode.
RUN python -m compileall -q engine && chmod -R a+rX .
ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
USER 10000:10000
ENTRYPOINT ["python", "main.py"]
