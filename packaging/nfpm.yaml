# The .deb and .rpm packages. internal/mkrelease sets the variables.
name: shoal
arch: ${ARCH}
platform: linux
version: ${NUMBER}
version_schema: none
section: admin
maintainer: The shoal authors
description: |
  Runs services on a cluster of Docker engines
  With the commands, files and API of Docker Swarm.
license: Apache-2.0
contents:
  - src: ${TREE}
    dst: /
    type: tree
    expand: true # the variable
scripts:
  postinstall: packaging/installed.sh
  preremove: packaging/removing.sh
  postremove: packaging/removed.sh
rpm:
  buildhost: localhost # the real name would make the package differ between machines
overrides:
  deb:
    recommends: [docker.io | docker-ce]
