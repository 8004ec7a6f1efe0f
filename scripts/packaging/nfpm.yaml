# The Debian package. scripts/release sets the variables, and runs nfpm among the files of the Linux archive.
name: raftmaster
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: Raftmaster maintainers
description: |
  highly available master for Apache Spark Standalone
  A master for Spark Standalone clusters, replicated by Raft over three or
  five machines, without ZooKeeper, and a worker without a JVM. Unmodified
  workers, applications and spark-submit of Spark 3.1 to 4.3 use it.
license: Apache-2.0
recommends:
  - systemd
suggests:
  - bash-completion
contents:
  - { src: bin/raftmaster, dst: /usr/bin/raftmaster }
  - { src: bin/raftctl, dst: /usr/bin/raftctl }
  - { src: systemd/raftmaster.service, dst: /usr/lib/systemd/system/raftmaster.service }
  - { src: systemd/raftmaster-worker.service, dst: /usr/lib/systemd/system/raftmaster-worker.service }
  - { src: config/sysusers.conf, dst: /usr/lib/sysusers.d/raftmaster.conf }
  - { src: config/tmpfiles.conf, dst: /usr/lib/tmpfiles.d/raftmaster.conf }
  - { src: config/preset.conf, dst: /usr/lib/systemd/system-preset/80-raftmaster.preset }
  - { src: config/master.env, dst: /usr/share/raftmaster/master.env }
  - { src: config/worker.env, dst: /usr/share/raftmaster/worker.env }
  - { dst: /etc/raftmaster, type: dir, file_info: { mode: 0755 } }
  - { src: man/raftmaster.8.gz, dst: /usr/share/man/man8/raftmaster.8.gz }
  - { src: man/raftctl.8.gz, dst: /usr/share/man/man8/raftctl.8.gz }
  - { src: raftctl.bash, dst: /usr/share/bash-completion/completions/raftctl }
  - { src: README.md, dst: /usr/share/doc/raftmaster/README.md }
  - { src: docs, dst: /usr/share/doc/raftmaster/docs, type: tree }
  - { src: changelog.gz, dst: /usr/share/doc/raftmaster/changelog.gz }
  - { src: LICENSES.txt, dst: /usr/share/doc/raftmaster/copyright }
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
