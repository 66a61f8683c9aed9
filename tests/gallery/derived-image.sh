# shellcheck shell=bash
# Helps to create a copy of the gallery's base image with more software.
#
#   source derived-image.sh DIRECTORY

root=$1

# Runs a command in the unfinished image, with this machine's network.
inside() { # options of systemd-nspawn, --, command
  systemd-nspawn --quiet --register=no --keep-unit --directory="$root" --pipe \
    --setenv=DEBIAN_FRONTEND=noninteractive --setenv=LANG=C.UTF-8 "$@" </dev/null
}

# Copies the base image, and keeps the packages that are installed later from starting services.
copy_image() { # base image
  rm -rf "$root"
  cp --archive "$1" "$root"
  printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
  chmod +x "$root/usr/sbin/policy-rc.d"
  mkdir -p "$root/usr/share/man/man1"
}

# Disables every service, and removes what the installation has left behind.
quieten() {
  local link
  inside -- systemctl --root=/ preset-all
  inside -- systemctl --root=/ set-default multi-user.target
  # systemd's presets do not cover init scripts.
  for link in "$root"/etc/rc[2-5].d/S*; do mv "$link" "${link%/*}/K${link##*/S}"; done
  rm -f "$root/usr/sbin/policy-rc.d" "$root/etc/resolv.conf"
  rm -rf "$root"/var/lib/apt/lists/* "$root"/var/log/{apt,*.log}
}
