#!/bin/sh
# Starts or restarts the packaged service.
#
#   parcel_restart.sh PORT
pid_file=/srv/run/parcel.pid
if [ -s "$pid_file" ]; then
  pid=$(cat "$pid_file")
  rm "$pid_file"
  kill -KILL "$pid"
  # The sandbox reaps no orphans. A process that has ended has no command line.
  while grep --quiet --no-messages . "/proc/$pid/cmdline"; do sleep 0.1; done
fi
cd /srv/parcel || exit
setsid /usr/games/parcel -B /usr/games/depot.py "$1" "$pid_file" </dev/null >/dev/null 2>&1 &
until [ -s "$pid_file" ]; do sleep 0.1; done
