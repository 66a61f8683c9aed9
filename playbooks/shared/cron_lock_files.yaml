summary: Find locks in the usual directories that are not open, and that hold a PID or are an hour old.
steps:
  - type: inspect
    source: files
    path: ["/run/lock/*.{lock,lck,pid}", "/tmp/*.{lock,lck,pid}", "/var/tmp/*.{lock,lck,pid}", "/run/*.{lock,lck}"]
    skip: item.age_seconds < 5
    where: >-
      !item.is_open && (item.type == 'file' && item.text.matches('^\\s*\\d+\\s*$') ||
      item.type == 'directory' && item.entries == ['pid'] || item.age_seconds > 3600 && item.type != 'link')
    select: item.path
    expect: result.count > 0
    measures: true
    recheck: true
