# Packs the files that deploy/rpm/build has staged. It uses no systemd macros, so that any
# distribution's rpmbuild can build it.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global __requires_exclude_from ^/usr/share/

Name: hale
Version: %{hale_version}
Release: 1
Summary: Incident remediation for Linux hosts, with a signed audit log
License: Apache-2.0
# rpmbuild adds the libraries. util-linux has the /bin/kill that reloads the unit.
Requires: ca-certificates, util-linux
Requires(post): coreutils
Recommends: systemd

%description
Every host runs the same binary. It learns baselines, detects incidents, runs the
matching playbook under a lease, and records the run in a signed audit log.

%install
cp -a "%{hale_files}/." "%{buildroot}"

%post
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  if [ "$1" -gt 1 ]; then
    # A node that is still waiting to join does not become ready. Its restart continues after the timeout.
    timeout 90 systemctl try-restart hale.service || :
  else
    cat <<'HINT'
@HINT@
HINT
  fi
fi

%preun
if [ "$1" = 0 ]; then
  systemctl --no-reload disable hale.service 2>/dev/null || :
  if [ -d /run/systemd/system ]; then
    systemctl stop hale.service || :
  fi
fi

%postun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  systemctl reset-failed hale.service 2>/dev/null || :
fi

%files
/usr/bin/hale
/usr/lib/systemd/system/hale.service
%dir /etc/hale
%dir /etc/hale/conf.d
%config(noreplace) /etc/hale/hale.toml
%config(noreplace) /etc/hale/hale.env
%doc /usr/share/doc/hale
/usr/share/man/man1/*
/usr/share/bash-completion/completions/hale
/usr/share/zsh/site-functions/_hale
/usr/share/fish/vendor_completions.d/hale.fish
