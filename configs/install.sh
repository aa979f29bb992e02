#!/bin/sh
# install.sh installs supd on this host: the programs, systemd units, manual, examples, Ansible role, shell completions, man pages, and the
# settings that keep needrestart and network managers away from members. Run it as root. It replaces an earlier installation
# but keeps an existing /etc/supd/supd.yaml and /etc/supd/supd.d. It does not start or stop anything.
#
#   sh install.sh                     install the programs in ./bin under /usr/local
#   PREFIX=/opt/supd                  install under another directory (you must add its units to systemd's search path)
#   DESTDIR=DIR                       install into a staging directory
#   BIN=DIR                           the directory that contains the programs
#   NATIVE=DIR                        programs that can run on this host, if those in BIN are for another architecture
#   ZSH=DIR                           the directory for zsh completions, relative to PREFIX (share/zsh/site-functions)
set -eu

die() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }

here=$(cd "$(dirname "$0")" && pwd)
prefix=${PREFIX:-/usr/local}
dest=${DESTDIR:-}
bin=${BIN:-$here/bin}
native=${NATIVE:-$bin}
to=$dest$prefix

for p in supd supctl supd-keeper supd-db; do
  [ -x "$bin/$p" ] || die "$bin/$p not found. Build it with make build, or specify its directory with BIN=DIR"
done
# Units under /usr/local override those of a package, so the package would be installed while another version runs.
if [ -z "$dest" ] && [ "$prefix" != /usr ] && [ -e /usr/lib/systemd/system/supd.service ]; then
  die "supd is already installed as a package. Upgrade or remove the package. To overwrite it until its next upgrade, set PREFIX=/usr"
fi

# put MODE FILE NAME installs a file atomically, because the old one may be in use.
put() {
  install -D -m "$1" "$2" "$3.new"
  mv -f "$3.new" "$3"
}

# capture NAME COMMAND... installs a command's output as a file.
capture() {
  mkdir -p "$(dirname "$1")"
  name=$1
  shift
  "$@" >"$name.new"
  chmod 0644 "$name.new"
  mv -f "$name.new" "$name"
}

for p in supd supctl supd-keeper supd-db; do
  put 0755 "$bin/$p" "$to/bin/$p"
done
for u in "$here"/systemd/*.service; do
  capture "$to/lib/systemd/system/${u##*/}" sed "s|/usr/local/|$prefix/|" "$u"
done
# These keep their relative paths, so that the manual's links work. They are outside share/doc, which minimal systems omit.
rm -rf "$to/share/supd/ansible" "$to/share/supd/docs" "$to/share/supd/examples"
(cd "$here" && find ansible docs examples monitoring supd.yaml -type f ! -path 'monitoring/*.go') | while read -r f; do
  put 0644 "$here/$f" "$to/share/supd/$f"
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
  capture "$to/share/bash-completion/completions/$p" "$native/$p" completion bash
  capture "$to/${ZSH:-share/zsh/site-functions}/_$p" "$native/$p" completion zsh
  capture "$to/share/fish/vendor_completions.d/$p.fish" "$native/$p" completion fish
done
capture "$to/share/man/man1/supctl.1" "$native/supctl" man
capture "$to/share/man/man8/supd.8" "$native/supd" man
capture "$to/share/man/man8/supd-keeper.8" "$native/supd" man --keeper
capture "$to/share/man/man8/supd-db.8" "$native/supd" man --db
gzip -9nf "$to/share/man/man1/supctl.1" "$to/share/man/man8/supd.8" "$to/share/man/man8/supd-keeper.8" "$to/share/man/man8/supd-db.8"
top=$here
[ -e "$top/LICENSE" ] || top=$here/.. # in the source
put 0644 "$top/LICENSE" "$to/share/doc/supd/LICENSE"
capture "$to/share/doc/supd/CHANGELOG.md" sed 's|](configs/docs/|](manual/|g; s|](configs/examples|](examples|g' "$top/CHANGELOG.md"
put 0644 "$bin/third-party.txt" "$to/share/doc/supd/third-party.txt"
rm -f "$to/share/doc/supd/upgrade.md" # from earlier versions
ln -sfn ../../supd/docs "$to/share/doc/supd/manual"
ln -sfn ../../supd/examples "$to/share/doc/supd/examples"
gzip -9nf "$to/share/doc/supd/CHANGELOG.md" "$to/share/doc/supd/third-party.txt"

[ -n "$dest" ] || cat <<END
supd is installed. The manual is in $prefix/share/supd/docs.
  To create a cluster, run:             supd init
  To join an existing cluster, run:     supd join TOKEN
  If this host already runs supd, run:  supd upgrade
END
