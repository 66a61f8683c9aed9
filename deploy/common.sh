# shellcheck shell=bash
# Functions that the packaging scripts share. They run in the repository's root.

fail() {
  echo "error: $*" >&2
  exit 1
}

# Takes PROGRAM:PACKAGE pairs, and names the Debian packages of all missing programs.
require() {
  local pair missing=()
  for pair in "$@"; do
    command -v "${pair%%:*}" >/dev/null || missing+=("${pair#*:}")
  done
  [ ${#missing[@]} = 0 ] || fail "tools are missing; on Debian, run: apt install ${missing[*]}"
}

# Prints the absolute path of $HALE_BIN, or else of a release build for this machine.
binary_to_package() {
  [ -n "${HALE_BIN:-}" ] || cargo build --profile dist --locked --no-default-features >&2 || exit
  realpath --canonicalize-existing "${HALE_BIN:-${CARGO_TARGET_DIR:-target}/dist/hale}"
}

version_of() { # binary
  [[ $("$1" --version) =~ ^hale\ ([0-9][^ ]*)$ ]] || fail "$1 is not a hale binary"
  echo "${BASH_REMATCH[1]}"
}

# Prints the highest glibc symbol version that a binary needs.
glibc_of() { # binary
  readelf --version-info "$1" | sed -n 's/.*Name: GLIBC_\([0-9.]*\) .*/\1/p' | sort -V | tail -n 1
}

# Installs the files that the .deb and the .rpm have in common.
stage() { # binary, root, unit directory, zsh directory
  local binary=$1 root=$2 completion
  install -D -m 755 "$binary" "$root/usr/bin/hale"
  install -D -m 644 -t "$root/$3" deploy/systemd/hale.service
  install -D -m 640 -t "$root/etc/hale" deploy/hale.toml
  install -D -m 600 -t "$root/etc/hale" deploy/systemd/hale.env
  install -d -m 755 "$root/etc/hale/conf.d"
  install -D -m 644 -t "$root/usr/share/doc/hale" README.md
  install -D -m 644 -t "$root/usr/share/doc/hale/docs" docs/*.md
  install -D -m 644 -t "$root/usr/share/doc/hale/docs/sources" docs/sources/*.md
  install -D -m 644 -t "$root/usr/share/doc/hale/deploy" deploy/verify_audit.py
  install -D -m 644 LICENSE "$root/usr/share/doc/hale/copyright"
  for completion in bash:bash-completion/completions/hale "zsh:zsh/$4/_hale" \
    fish:fish/vendor_completions.d/hale.fish; do
    "$binary" completions "${completion%%:*}" |
      install -D -m 644 /dev/stdin "$root/usr/share/${completion#*:}"
  done
  (umask 022 && "$binary" man --dir "$root/usr/share/man/man1" >/dev/null)
  gzip -9n "$root"/usr/share/man/man1/*.1
}

# Copies a package script, and replaces the line @HINT@ with the text shown after a first install.
with_hint() { # file
  sed -e '/^@HINT@$/{r deploy/systemd/hint.txt' -e 'd}' "$1"
}
