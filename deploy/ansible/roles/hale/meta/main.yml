---
galaxy_info:
  author: unspecified
  description: Installs Hale and forms a cluster
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
