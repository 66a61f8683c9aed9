#!/bin/sh
# Starts or restarts a depot.
#
#   depot_restart.sh NAME PORT
pid_file=/srv/run/$1.pid
if [ -s "$pid_file" ]; then
  pid=$(cat "$pid_file")
  rm "$pid_file"
  kill -KILL "$pid"
  # The sandbox reaps no orphans. A process that has ended has no command line.
  while grep --quiet --no-messages . "/proc/$pid/cmdline"; do sleep 0.1; done
fi
cd "/srv/$1" || exit
setsid /usr/bin/python3 -B "/srv/$1/depot.py" "$2" "$pid_file" </dev/null >/dev/null 2>&1 &
until [ -s "$pid_file" ]; do sleep 0.1; done
