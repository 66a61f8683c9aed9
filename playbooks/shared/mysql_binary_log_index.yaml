summary: Read the binary log index of the default MySQL or MariaDB instance, which need not be running.
parameters:
  owner: { type: text, description: The user that the server runs as. }
steps:
  - name: options
    type: command
    argv: [my_print_defaults, --mysqld]
    expect: "!result.stdout.matches('(?m)^--(loose[-_])?(log[-_]bin[-_]index|wsrep[-_]cluster[-_]address)=')"
    fail_action: escalate
    reason: The index must be in its default place. A Galera node that is started could form a cluster of its own.
  - name: directories
    type: value
    # The last occurrence of an option applies.
    values:
      options: ('--datadir=/var/lib/mysql\n' + checks.options.stdout).replace('--loose-', '--')
      data: result.options.capture('(?ms).*^--datadir=([^\\n]*?)/*$')
      log_bin: result.options.capture('(?ms).*^--log[-_]bin=([^\\n]*)')
      logs: "result.log_bin.startsWith('/') ? result.log_bin.dirname() : result.data"
    expect: "[result.data, result.logs].all(path, path.matches('^/[A-Za-z0-9_.@/-]+$'))"
    fail_action: escalate
  - name: index_files
    type: inspect
    source: files
    path: ${checks.directories.logs}/*.index
    where: item.type == 'file' && item.owner == with.owner && item.size_bytes > 0 && !item.name.contains('relay')
    select: item.path
    expect: result.count == 1
    fail_action: escalate
  - name: index_entries
    type: inspect
    source: lines
    path: ${checks.index_files.items}
    select: item.text
    fail_action: escalate
  - name: index
    type: value
    values:
      path: checks.index_files.items[0]
      newest: checks.index_entries.items[checks.index_entries.count - 1]
      directories: checks.index_entries.items.map(entry, entry.dirname()).distinct()
      is_local: >-
        result.directories == [checks.directories.logs] ||
        result.directories == ['.'] && checks.directories.logs == checks.directories.data
    expect: result.is_local && result.newest.matches('^[A-Za-z0-9_.@/-]+[.][0-9]{6,}$')
    fail_action: escalate
    reason: Logs in another directory than their index may be on a disk that is only unmounted.
  - name: log_files
    type: inspect
    source: files
    path: ${checks.directories.logs}/*.[0-9]*
    select: item.name
    fail_action: escalate
