#!/bin/bash
# run.sh [CMD...]: start a Docker daemon and the stack, run CMD beside them (default: a shell), then
# remove them. APP=redmine replaces the light application with Redmine.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/namespaces.sh"
[ -e "$STATE/root/.done" ] || fail "$STATE/root is not built. Run $HERE/setup.sh."
APP=${APP:-light}
case $APP in light | redmine) ;; *) fail "APP is \"$APP\". Use light or redmine." ;; esac
FLEET_PATH=$STATE/tools/usr/bin:$FLEET_PATH
IMAGES=$STATE/images-$APP-$(cd "$HERE/files" && cat images.sh postgres.sh redmine.sh leak.rb light/* | sha256sum | cut -c1-12)
remove_scratch() { rm -rf --one-file-system "$OUT/docker"; }

# Layers never change, so hard links can share them between runs.
link_tree() { cp -alf "$1/." "$2" 2>/dev/null || cp -af "$1/." "$2"; }
copy_images() {
  mkdir -p "$2/overlay2"
  cp -a "$1/image" "$2/"
  link_tree "$1/overlay2" "$2/overlay2"
}

build_images() {
  # Importing 670 MB takes minutes. Import one file instead, and link the rest into its layer.
  tar -C "$STATE/root" -c .done |
    inside docker import -c 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8' - debian:stack
  link_tree "$STATE/root" "$(inside docker image inspect -f '{{.GraphDriver.Data.UpperDir}}' debian:stack)"
  inside bash "$HERE/files/images.sh"
  copy_images "$OUT/docker" "$IMAGES.$$"
  # Another run may have cached the same images in the meantime.
  mv -T "$IMAGES.$$" "$IMAGES" 2>/dev/null || rm -rf "$IMAGES.$$"
}

mkdir -p "$OUT/home/.docker/cli-plugins" "$OUT/docker"
ln -sf "$STATE/tools/usr/libexec/docker/cli-plugins/docker-compose" "$OUT/home/.docker/cli-plugins/"
if [ -d "$IMAGES" ]; then copy_images "$IMAGES" "$OUT/docker"; fi
start_fleet "$HERE/files/boot.sh"
wait_for 180 inside docker version
if ! inside docker image inspect debian:stack >/dev/null 2>&1; then
  interruptible build_images >"$OUT/images.log" 2>&1
fi
interruptible inside bash "$HERE/files/up.sh" >"$OUT/up.log" 2>&1 || fail "The stack did not start: $(tail -n 1 "$OUT/up.log")"
wait_for 300 inside curl -sf -m 10 http://127.0.0.1/issues/1
run_command "$@"
