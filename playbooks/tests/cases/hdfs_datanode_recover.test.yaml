defaults:
  service: { name: hdfs, unit: hadoop-hdfs-datanode.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: hadoop-hdfs-datanode.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { datanode_is_gone: { count: 0 }, namenode_left_safe_mode: { stdout: Safe mode is OFF } }

cases:
  - name: starts a DataNode whose process is gone
    expect: { outcome: runs, steps: [restart] }

  - name: does not start a second DataNode
    results: { datanode_is_gone: { count: 1 } }
    expect: { outcome: declines, because: datanode_is_gone }

  - name: does not start it while the NameNode is in safe mode
    results: { namenode_left_safe_mode: { stdout: Safe mode is ON } }
    expect: { outcome: declines, because: namenode_left_safe_mode }
