# The description of both the deb and the rpm. build.sh sets the variables and runs nfpm in the directory of the files that are
# named here. ROOT and DOC contain the files that install.sh installs.
name: supd
arch: ${ARCH}
version: ${VERSION}
version_schema: none
release: 1
section: admin
priority: optional
maintainer: ${MAINTAINER}
license: Apache-2.0
description: |-
  StatefulSet for bare metal
  Runs databases and other stateful programs on a cluster of hosts, without
  containers or Kubernetes. Each process keeps its name, address and data.
changelog: changes.yaml
contents:
  - {expand: true, src: "${ROOT}/usr", dst: /usr, type: tree}
  - {expand: true, src: "${ROOT}/etc/supd/supd.yaml", dst: /etc/supd/supd.yaml, type: config|noreplace}
  - {expand: true, src: "${ROOT}/etc/needrestart/conf.d/supd.conf", dst: /etc/needrestart/conf.d/supd.conf, type: config|noreplace}
  - {expand: true, src: "${ROOT}/etc/NetworkManager/conf.d/supd.conf", dst: /etc/NetworkManager/conf.d/supd.conf, type: config|noreplace}
  - {packager: rpm, expand: true, src: "${DOC}/doc/supd/LICENSE", dst: /usr/share/licenses/supd/LICENSE, type: license}
  - {packager: rpm, expand: true, src: "${DOC}/doc/supd/CHANGELOG.md.gz", dst: /usr/share/doc/supd/CHANGELOG.md.gz, type: doc}
  - {packager: rpm, expand: true, src: "${DOC}/doc/supd/third-party.txt.gz", dst: /usr/share/doc/supd/third-party.txt.gz, type: doc}
  - {packager: rpm, src: ../../supd/docs, dst: /usr/share/doc/supd/manual, type: symlink}
  - {packager: rpm, src: ../../supd/examples, dst: /usr/share/doc/supd/examples, type: symlink}
  - {packager: rpm, expand: true, src: "${DOC}/man/man1/supctl.1.gz", dst: /usr/share/man/man1/supctl.1.gz, type: doc}
  - {packager: rpm, expand: true, src: "${DOC}/man/man8/supd.8.gz", dst: /usr/share/man/man8/supd.8.gz, type: doc}
  - {packager: rpm, expand: true, src: "${DOC}/man/man8/supd-keeper.8.gz", dst: /usr/share/man/man8/supd-keeper.8.gz, type: doc}
  - {packager: rpm, expand: true, src: "${DOC}/man/man8/supd-db.8.gz", dst: /usr/share/man/man8/supd-db.8.gz, type: doc}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
overrides:
  deb: {depends: ["systemd (>= 249)", "rsync (>= 3.2)"], suggests: [mariadb-backup], replaces: [supctl]}
  rpm: {depends: ["systemd >= 249", "rsync >= 3.2", findutils], suggests: [mariadb-backup]}
rpm:
  group: System Environment/Daemons
  buildhost: localhost
  signature: {key_file: "${SIGNING_KEY}"}
