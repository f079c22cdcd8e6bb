---
namespace: kedge
name: kedge
version: 0.13.0
readme: README.md
authors: [Kedge developers]
description: Kedge clusters from Ansible. Installs the nodes, looks after VMs and volumes, lists the VMs as an inventory.
license: [Apache-2.0]
tags: [virtualization, cluster, edge, infrastructure]
dependencies: {}
build_ignore: [tests, build.sh, .ansible-lint]
