metadata:
  name: swap_enable
  version: "2.0.0"
  summary: Turn on the swap space that /etc/fstab lists.
  description: >
    Swap that is configured is not in use: `swapon --show` is empty although /etc/fstab names a swap
    device, "Failed to activate swap", "SWAP CRITICAL - Swap is either disabled, not present, or of
    zero size", memory is short and the OOM killer near. Turns the configured swap on.
  tags: [memory, swap, fstab]
  impact: change
  idempotent: true
  services: []
  not_when:
    - swap is full
    - the swap device has errors
  signature:
    series:
      - { metric: node_memory_SwapTotal_bytes, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, type: swap }
    logs:
      - "swap (is )?(either )?(disabled|not present|not active|missing|of zero size)"
      - "failed to activate swap"
  max_route: execute
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/swapon.8.html

diagnose:
  - name: swap_is_off
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout == ''
  - name: swap_is_configured
    type: command
    argv: [grep, -cE, "^[^#[:space:]]+[[:space:]]+[^[:space:]]+[[:space:]]+swap[[:space:]]", /etc/fstab]
    expect_exit: [0, 1]
    expect: result.stdout != '0'
  - name: swap_is_not_off_on_purpose
    type: process
    match: { cmdline: "^([^ ]*/)?(swapoff|mkswap|fallocate|dd|kubelet|k3s|rke2)( |$)" }
    expect: "result.count == 0 ? null : false"
    reason: Swap is off while it is resized or emptied, and Kubernetes nodes often must not have any.

pre_execution_checks:
  - use: severity_warrants_action
  - name: swap_is_still_configured
    type: command
    argv: [grep, -E, "^[^#[:space:]]+[[:space:]]+[^[:space:]]+[[:space:]]+swap[[:space:]]", /etc/fstab]
    timeout: 5s
    fail_action: escalate
    reason: A host without swap in /etc/fstab is meant to have none.
  - name: swap_is_still_off
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout == ''
    timeout: 5s
  - name: swap_is_still_not_off_on_purpose
    type: process
    match: { cmdline: "^([^ ]*/)?(swapoff|mkswap|fallocate|dd|kubelet|k3s|rke2)( |$)" }
    expect: result.count == 0
    fail_action: escalate
  - name: swap_files
    type: inspect
    source: lines
    path: /etc/fstab
    pattern: '^\s*/[A-Za-z0-9_./-]+\s+\S+\s+swap(\s|$)'
    where: "!item.text.trim().startsWith('/dev/')"
    select: item.text.words()[0]
    timeout: 5s
    fail_action: escalate
  - name: swap_files_are_not_new
    type: command
    when: checks.swap_files.count > 0
    argv: [find, "${checks.swap_files.items}", -maxdepth, "0", -mmin, "-15"]
    expect: result.stdout == ''
    timeout: 5s
    fail_action: escalate
    reason: An operator may be resizing a swap file.

steps:
  - name: enable_swap
    reverses: swap was turned off
    type: command
    argv: [swapon, --all]
    timeout: 60s
    fail_action: escalate

verification:
  - name: swap_is_on
    type: command
    argv: [swapon, --show=NAME, --noheadings]
    expect: result.stdout != ''
    timeout: 10s
    hold: 2s

no_rollback_reason: /etc/fstab declares that this swap space should be on.
