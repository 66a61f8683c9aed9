summary: Check that the incident contains a message, or that nginx logged it in the last 15 minutes.
parameters:
  path: { type: text, description: The error log. }
  message: { type: text, description: The literal text to look for. }
steps:
  - { name: log_cutoff, type: command, argv: [date, --date=15 minutes ago, "+%Y/%m/%d %H:%M:%S"] }
  - name: logged_recently
    type: inspect
    source: lines
    path: ${with.path}
    follow: true
    tail: 64KiB
    # Each line begins with its local time, in a format that sorts as text.
    where: item.text.contains(with.message) && item.text >= checks.log_cutoff.stdout.trim()
    select: item.number
    expect: result.count > 0 || incident.events.exists(e, e.message.contains(with.message))
    fail_action: escalate
    reason: Without this message, the limit is not the cause.
