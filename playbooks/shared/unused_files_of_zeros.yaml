summary: List in `checks.zeros.paths` the unused files that hold only zeros.
parameters:
  paths: { type: text_list, description: The files to read. }
steps:
  - name: state_before_reading
    type: command
    when: size(with.paths) > 0
    argv: [stat, "--format=%i %s %z", --, "${with.paths}"]
    fail_action: escalate
  - name: read_files
    type: command
    when: size(with.paths) > 0
    # With NUL as the line separator, `.` matches any other byte.
    argv: [grep, --null-data, --files-without-match, ., --, "${with.paths}"]
    env: { LC_ALL: C }
    expect_exit: [0, 1]
    timeout: 4m
    fail_action: escalate
  - name: zeros
    type: value
    values:
      printed: checks.?read_files.?stdout.orValue('').lines()
      paths: with.paths.filter(path, path in result.printed)
    fail_action: escalate
  - name: zeros_are_not_in_use
    type: command
    when: size(checks.zeros.paths) > 0
    argv: [fuser, --silent, "${checks.zeros.paths}"]
    expect_exit: 1
    fail_action: wait
    max_wait: 60s
    reason: A program that has such a file open or mapped has reserved the space.
  - name: files_did_not_change
    type: command
    when: size(with.paths) > 0
    argv: [stat, "--format=%i %s %z", --, "${with.paths}"]
    expect: result.stdout == checks.state_before_reading.stdout
    fail_action: escalate
