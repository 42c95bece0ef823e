#!/bin/sh
# Runs the server of NEW_PROGRAMS or of OLD_PROGRAMS, at random: `make faults MIXED=1`.
set -eu
if [ "$(shuf --input-range 0-1 --head-count 1)" = 0 ]; then programs=$OLD_PROGRAMS; else programs=$NEW_PROGRAMS; fi
exec "$programs/apexkv" "$@"
