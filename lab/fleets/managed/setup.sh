#!/bin/bash
# Builds the disk image that all hosts share, unless it exists.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
bash "$HERE/../common/build_image.sh" "$HERE"
