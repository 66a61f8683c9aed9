summary: Stop the container of a static pod, if it runs. The kubelet starts it again.
parameters:
  container: { type: text, pattern: "[a-z-]+", description: The name of the container. }
steps:
  - name: find
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^${with.container}$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout: 20s
    fail_action: escalate
  - name: stop
    type: command
    when: steps.find.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find.stdout}"]
    timeout: 60s
    fail_action: escalate
