#!/bin/sh
# install.sh puts supd on this host: programs, systemd units, sample configurations, completions, manual pages and what keeps
# needrestart and network managers away from members. Root. It replaces what an earlier install.sh or make install has put there, and leaves
# /etc/supd/supd.yaml as it is if there is one. Nothing is started or stopped; its last line says how to go on.
#
#   sh install.sh                     programs are in ./bin; everything goes below /usr/local
#   PREFIX=/opt/supd                  below another directory; systemd has to be told of the units there
#   DESTDIR=DIR                       into a directory that is to become, or to be copied to, a host's root directory
#   BIN=DIR                           where the programs are
#   NATIVE=DIR                        programs that this machine can run, where those in BIN are for another
#   ZSH=DIR                           where zsh looks for completions, below PREFIX (share/zsh/site-functions)
set -eu

die() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }

here=$(cd "$(dirname "$0")" && pwd)
prefix=${PREFIX:-/usr/local}
dest=${DESTDIR:-}
bin=${BIN:-$here/bin}
native=${NATIVE:-$bin}
to=$dest$prefix

for p in supd supctl supd-keeper; do
  [ -x "$bin/$p" ] || die "there is no program $bin/$p: build it first (make build), or name its directory: BIN=DIR"
done
# Units below /usr/local hide those of a package: it would be there, and another version would run.
if [ -z "$dest" ] && [ "$prefix" != /usr ] && [ -e /usr/lib/systemd/system/supd.service ]; then
  die "supd is installed here as a package: upgrade that one, remove it first, or have this build take its place until the next upgrade: PREFIX=/usr"
fi

# put MODE FILE NAME: in one step, for programs run and units may be read meanwhile.
put() {
  install -D -m "$1" "$2" "$3.new"
  mv -f "$3.new" "$3"
}

# say NAME COMMAND..: what a command prints.
say() {
  mkdir -p "$(dirname "$1")"
  name=$1
  shift
  "$@" >"$name.new"
  chmod 0644 "$name.new"
  mv -f "$name.new" "$name"
}

for p in supd supctl supd-keeper; do
  put 0755 "$bin/$p" "$to/bin/$p"
done
for u in "$here"/systemd/*.service; do
  say "$to/lib/systemd/system/${u##*/}" sed "s|/usr/local/|$prefix/|" "$u"
done
for f in "$here"/monitoring/*; do
  put 0644 "$f" "$to/share/supd/monitoring/${f##*/}"
done
put 0644 "$here/systemd/supd.sysusers" "$to/lib/sysusers.d/supd.conf"
put 0644 "$here/systemd/supd.tmpfiles" "$to/lib/tmpfiles.d/supd.conf"
[ -e "$dest/etc/supd/supd.yaml" ] || put 0644 "$here/supd.yaml" "$dest/etc/supd/supd.yaml"
put 0644 "$here/packages/needrestart.conf" "$dest/etc/needrestart/conf.d/supd.conf"
put 0644 "$here/packages/networkmanager.conf" "$dest/etc/NetworkManager/conf.d/supd.conf"
for f in 00-supd.network 00-supd.link; do
  put 0644 "$here/systemd/$f" "$to/lib/systemd/network/$f"
done
for p in supd supctl; do
  say "$to/share/bash-completion/completions/$p" "$native/$p" completion bash
  say "$to/${ZSH:-share/zsh/site-functions}/_$p" "$native/$p" completion zsh
  say "$to/share/fish/vendor_completions.d/$p.fish" "$native/$p" completion fish
done
say "$to/share/man/man1/supctl.1" "$native/supctl" man
say "$to/share/man/man8/supd.8" "$native/supd" man
say "$to/share/man/man8/supd-keeper.8" "$native/supd" man --keeper
gzip -9nf "$to/share/man/man1/supctl.1" "$to/share/man/man8/supd.8" "$to/share/man/man8/supd-keeper.8"
top=$here
[ -e "$top/LICENSE" ] || top=$here/.. # in the source
put 0644 "$top/LICENSE" "$to/share/doc/supd/LICENSE"
put 0644 "$top/CHANGELOG.md" "$to/share/doc/supd/CHANGELOG.md"
put 0644 "$bin/third-party.txt" "$to/share/doc/supd/third-party.txt"
put 0644 "$here/docs/guides/upgrade.md" "$to/share/doc/supd/upgrade.md"
gzip -9nf "$to/share/doc/supd/CHANGELOG.md" "$to/share/doc/supd/third-party.txt"

[ -n "$dest" ] || echo "installed. The first host of a cluster goes on with: supd init; others with: supd join TOKEN; one that runs supd already with: supd upgrade"
