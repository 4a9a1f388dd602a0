#!/bin/bash
# Builds the server's disk image, unless it exists.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
bash "$HERE/../common/build_image.sh" "$HERE"
