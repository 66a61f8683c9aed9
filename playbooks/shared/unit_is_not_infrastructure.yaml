summary: A unit's name is not that of a data store, a runtime that hosts other work, or a part of the system.
parameters:
  unit: { type: text, description: The unit. }
  protected: { type: text, default: "^$", description: A regular expression for further units to leave alone. }
steps:
  - name: unit_is_not_infrastructure
    type: inspect
    source: list
    items: ${[with.unit]}
    pattern: >-
      (?ix) ^( postgres | pgb | pgpool | mysql | mariadb | percona | mongo | redis | valkey | keydb | memcached
      | elastic | opensearch | solr | cassandra | scylla | clickhouse | influx | prometheus | victoria | neo4j | couch
      | mssql | oracle | varnish | squid | etcd | consul | vault | kafka | zookeeper | rabbitmq | nats | ceph | minio
      | libvirt | qemu | kvm | containerd | docker | podman | kube | crio | k3s | slurm
      | jupyter | rstudio | rserver | code-server | vnc | xrdp | x2go
      | hale | ssh | systemd- | dbus | user@ | getty | display-manager | gdm | cron )
    expect: result.count == 0 && !with.unit.matches(with.protected)
    fail_action: escalate
    reason: Its resource use follows from its configuration or its clients, and other work depends on it.
