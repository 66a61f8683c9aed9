apiVersion: v2
name: hale
description: Incident remediation for the hosts of a Kubernetes cluster, with a signed audit log
type: application
# deploy/release sets both to the version of the binary.
version: "0.0.0"
appVersion: "latest"
