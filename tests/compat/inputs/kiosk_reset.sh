#!/bin/sh
set -eu
touch /srv/kiosk/reset
