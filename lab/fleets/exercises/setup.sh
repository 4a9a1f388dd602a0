#!/bin/bash
# Builds the disk image that all servers share, unless it exists.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
bash "$HERE/../common/build_image.sh" "$HERE"
