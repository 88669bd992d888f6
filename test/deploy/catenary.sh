#!/bin/sh
# Stands for the link to the command in the image, whose file is executable only there.
exec node /catenary/dist/cli/main.js "$@"
