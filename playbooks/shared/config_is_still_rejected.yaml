summary: Check that the software's own test rejects its configuration. Later steps can read its `output`.
parameters:
  message: { type: text, default: "^", description: A regular expression that the test's output must match. }
steps:
  - name: config_is_still_rejected
    type: service
    operation: test_config
    expect: "!result.valid && result.output.matches(with.message)"
    timeout: 25s
    fail_action: escalate
    reason: The configuration has been corrected, or has another error.
