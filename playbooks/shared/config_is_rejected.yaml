summary: The target's `config_test` rejects its configuration. For probes.
parameters:
  message: { type: text, default: "^", description: A regular expression that the test's output must match. }
steps:
  - name: config_is_rejected
    type: command
    # nginx's test resets the owner of its temporary directories. A probe must not change that fault.
    when: >-
      !incident.events.exists(e,
      e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    argv: [timeout, "5", "${target.config_test}"]
    expect_exit: [0, 1, 2, 124, 127]
    expect: "result.exit > 2 ? null : result.exit != 0 && (result.stdout + result.stderr).matches(with.message)"
    timeout: 6s
