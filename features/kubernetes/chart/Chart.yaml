apiVersion: v2
name: kedge-kubernetes
description: Persistent volumes and load balancers for a Kubernetes cluster whose Nodes are Kedge VMs
# build.sh sets both versions.
version: 0.0.0
appVersion: 0.0.0
