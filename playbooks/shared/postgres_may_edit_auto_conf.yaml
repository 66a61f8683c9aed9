summary: Check that nothing else uses or manages the data directory of a PostgreSQL server that is down.
parameters:
  owner: { type: text, description: The user that the server runs as. }
steps:
  - name: data_directory_is_known
    type: condition
    condition: has(service.data_dir)
    reason: Configure the service's `data_dir`.
  - name: server_owns_auto_conf
    type: inspect
    source: files
    path: ${service.data_dir}/postgresql.auto.conf
    expect: result.count == 1 && result.items[0].type == 'file' && result.items[0].owner == with.owner
    fail_action: escalate
  - name: no_process_manages_the_data
    type: inspect
    source: processes
    where: item.cwd == service.data_dir || item.cmdline.matches('(patroni|repmgrd|pacemakerd|stolon-keeper)( |$)')
    select: item.name
    expect: result.count == 0
    fail_action: escalate
    reason: Another server runs in the directory, or a cluster manager decides on the settings and on who runs.
  - name: no_data_file_is_open
    type: inspect
    source: open_files
    where: item.path.startsWith(service.data_dir + '/')
    select: item.name
    first: 5
    expect: result.count == 0
    fail_action: escalate
    reason: A start would corrupt a copy or a repair that is in progress.
