summary: In a directory named like a session store, every file is named like a web session.
parameters:
  directory: { type: text, description: The directory. }
steps:
  - name: files_are_web_sessions
    type: command
    when: "!has(service.session_dir) && with.directory.matches('/sess(ions?)?(/|$)')"
    argv: [find, "${with.directory}", -ignore_readdir_race, -xdev, -maxdepth, "4", -type, f, -regextype, posix-extended,
      "!", -regex, ".*/(sess_[^/]*|[^/]*([0-9a-f]{16}|[0-9A-Za-z]{24})[^/]*)", -print, -quit]
    expect: result.stdout == ''
    timeout: 2m
    fail_action: escalate
    reason: Measurements and recordings have sessions too. If these files are disposable, set the `session_dir`.
