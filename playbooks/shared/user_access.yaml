summary: Test whether a user can read or write a path.
parameters:
  user: { type: text, description: The user. }
  path: { type: text, description: The file or socket. }
  test: { type: text, default: -r, one_of: [-r, -w], description: The option of `test` for reading or writing. }
  allowed: { type: boolean, default: true, description: The expected answer. }
steps:
  - name: user_access
    type: command
    argv: [runuser, -u, "${with.user}", --, test, "${with.test}", "${with.path}"]
    expect_exit: [0, 1]
    expect: result.stderr == '' && (result.exit == 0) == with.allowed
    timeout: 10s
