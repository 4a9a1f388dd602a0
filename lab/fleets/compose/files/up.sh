# Starts the stack and creates its users, projects and pages.
set -eu
F=$HERE/files
mkdir -p "$OUT/stack/haproxy"; cd "$OUT/stack"
cp "$F/compose.yaml" .; cp "$F/haproxy.cfg" haproxy/; echo TAG=5.0.4-1 >.env
printf '%s\n' DB_HOST=db DB_PASSWORD=made-up REDIS_URL=redis://redis:6379/0 SMTP_HOST=mail SECRET_KEY_BASE=made-up-made-up-made-up-made-up >app.env
docker compose up -d --wait db redis mail
docker volume create --label com.docker.compose.project=tracker --label com.docker.compose.volume=files tracker_files
if [ "$APP" = light ]; then
  cp "$F/light/compose.override.yaml" .; chown www-data "$OUT/docker/volumes/tracker_files/_data"
else
  docker compose run --rm -T migrate >/dev/null; docker compose run --rm -T migrate ruby bin/rails runner - <"$F/seed.rb"
fi
docker compose up -d
