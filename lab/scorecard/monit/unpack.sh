#!/bin/bash
# unpack.sh DIR: unpack Debian's Monit package into DIR, unless it is there. Nothing is installed.
set -eu
mkdir -p "$1"
cd "$1"
exec 9>lock
flock 9
if [ ! -d root ]; then
  rm -rf part monit_*.deb
  apt-get download monit || { echo "Monit could not be downloaded. Run apt-get update." >&2; exit 1; }
  dpkg -x monit_*.deb part
  mv part root
fi
root/usr/bin/monit -V
