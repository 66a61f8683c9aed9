summary: Check that the service has logged that it cannot use the files in a directory.
parameters:
  directory: { type: text, description: The directory. }
steps:
  - name: data_access_is_denied
    type: inspect
    source: list
    items: ${facts.log.lines + incident.events.map(e, e.message)}
    pattern: "(?i)permission denied($|[^ ]| [^f])|eacces|err(no|code|or number):? 13\\b|read-?only database|\
      (not|must be) writable|invalid permissions|by owner only|must not be owned|data owner|wrong ownership"
    where: item.contains(with.directory) || !item.matches('(^|[^\\w./-])/\\w')
    first: 1
    expect: result.count > 0
    fail_action: escalate
    reason: Otherwise, root may own these files on purpose.
