---
hale:
  # The first host creates the cluster, and the first 3 are the seeds. Add new hosts at the end.
  hosts:
    db-1:
      ansible_host: 10.0.0.1
      rack: rack-1
    web-1:
      ansible_host: 10.0.0.2
      rack: rack-2
    web-2:
      ansible_host: 10.0.0.3
      rack: rack-3
  vars:
    hale_package: /path/to/hale_VERSION_amd64.deb
    hale_address: "{{ ansible_host }}"
    hale_config:
      node:
        environment: production
      cluster:
        zone: "{{ rack }}"
      decision:
        mode: observe
    hale_users:
      - name: prometheus
        role: metrics
