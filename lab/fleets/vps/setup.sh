#!/bin/bash
# Builds the server's disk image, unless it exists.
HERE=$(cd "$(dirname "$0")" && pwd)
exec bash "$HERE/../common/build_image.sh" "$HERE"
