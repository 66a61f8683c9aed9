summary: No marker, note or file name suggests that a temporary directory holds someone's work.
parameters:
  directory: { type: text, description: The directory. }
  min_bytes: { type: integer, description: The names of smaller files are not judged. }
  min_age_seconds: { type: integer, description: The names of files that were written more recently are not judged. }
  depth: { type: integer, default: 2, description: The levels in which names are judged. }
steps:
  - name: no_keep_marker
    type: inspect
    source: files
    path: ${with.directory}
    depth: 2
    pattern: '(?i)(do.?not|don.?t|never)[^a-z]?(delete|remove|clean|touch)|/keep([^a-z]|$)|legal.?hold'
    select: item.path
    expect: result.count == 0
    fail_action: escalate
  - name: notes
    type: inspect
    source: files
    path: ${with.directory}
    depth: 2
    pattern: '(?i)(readme|note|hold)[^/]*$|[.](txt|md)$'
    where: item.type == 'file' && item.size_bytes <= 8192
    select: item.path
    fail_action: escalate
  - name: no_note_asks_to_keep_files
    type: inspect
    source: lines
    path: ${checks.notes.items}
    pattern: >-
      (?ix) (not|don.?t|never) \s (to\s)? (be\s)? (delete|remove|clean|touch)
      | only\scopy | no\s(other\s)?(copy|backup) | be\s(kept|preserved) | keep\s(this|these|them|until)
      | legal\shold | evidence | forensic
    select: item.path
    expect: result.count == 0
    fail_action: escalate
  - name: users
    type: inspect
    source: files
    path: /home/*
    select: item.name
    fail_action: escalate
  - name: no_file_looks_valuable
    type: inspect
    source: files
    path: ${with.directory}
    depth: ${with.depth}
    pattern: >-
      (?ix) backup | restor | recover | rescue | salvage | migrat | archive | maildir | /cur/ | /[.](git|svn|hg)/
      | forensic | evidence | investigat | litigation | [^l]legal | incident | subpoena | lawsuit | precious | important
      | thesis | dissertation | research | experiment | simulat | analys | manuscript | results?/ | dataset
      | [.]( sql | bak | rdb | pgdump | qcow2 | vmdk | sqlite3? | mdb | accdb | dbf | parquet | csv | tsv
      | xlsx? | ods | docx? | odt | pdf | tex | pst | mbox | eml | jpe?g | tiff? | heic | mov | mkv | mp4 | wav | flac
      | np[yz] | h5 | hdf5 | ipynb | ckpt | safetensors | java | py | php | cs? | cpp | go | rs | rb )
      ([.](gz|xz|zst|bz2|lz4|gpg|age|zip))?$
    where: item.type == 'file' && item.size_bytes >= with.min_bytes && item.age_seconds >= with.min_age_seconds
    select: item.path
    first: 10
    expect: result.count == 0
    fail_action: escalate
    reason: Copied and unpacked files keep their timestamps, so backups and documents can look abandoned.
  - name: no_directory_is_named_after_a_user
    type: inspect
    source: files
    path: ${with.directory}
    depth: ${with.depth}
    where: >-
      item.type == 'file' && item.size_bytes >= with.min_bytes && item.age_seconds >= with.min_age_seconds
      && checks.users.items.exists(user, item.path.contains('/' + user + '/'))
    select: item.path
    first: 10
    expect: result.count == 0
    fail_action: escalate
