# For packaging/build, which has already put the files into the build root.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global _build_id_links none
%global units minid.service mini-containers.service

Name: mini
Version: @VERSION@
Release: 1
Summary: Container platform: one host without a daemon, many as a cluster
License: MIT OR Apache-2.0
Packager: @MAINTAINER@
Requires: coreutils sed
Recommends: shadow-utils slirp4netns

%description
minictl runs containers on Linux namespaces and control groups, with the
commands and options of Docker. minid joins hosts into a cluster that runs
services and stacks of compose files.

%files
%dir /etc/mini
%config(noreplace) /etc/mini/minid.toml
/usr/bin/*
/usr/lib/*.d/*
/usr/lib/NetworkManager/conf.d/*
/usr/lib/systemd/*/*
/usr/share/bash-completion/*/*
/usr/share/doc/mini
/usr/share/fish/*/*
/usr/share/man/*/*
/usr/share/zsh/*/*

%pre
@setting@
@check-archive@
@check-level@

%post
# $1 is 1 for the first installation. An upgrade keeps the administrator's choice, and containers keep running.
if [ "$1" = 1 ] && command -v systemctl >/dev/null; then
    systemctl --quiet enable %{units}
fi
[ -d /run/systemd/system ] || exit 0
@load-settings@
if [ "$1" = 1 ]; then
    systemctl start %{units}
else
    systemctl try-restart minid.service mini-docker.service
fi

%preun
# $1 is 0 for a removal. mini-containers is not stopped, because that would stop all containers.
[ "$1" = 0 ] || exit 0
@setting@
@warn-of-removal@
@kept@
if [ -n "$(kept "$data")" ]; then
    echo "mini: this data is kept, and is used again if you install mini again:"
    kept "$data"
fi
if command -v systemctl >/dev/null; then
    systemctl --quiet disable %{units} mini-docker.socket || true
fi
[ -d /run/systemd/system ] || exit 0
systemctl stop minid.service mini-docker.socket mini-docker.service || true

%postun
[ "$1" = 0 ] || exit 0
@undo-firewalld@
