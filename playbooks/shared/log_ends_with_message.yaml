summary: The incident or the end of a log file contains a message.
parameters:
  path: { type: text, description: The log file. }
  message: { type: text, description: The literal text to look for. }
steps:
  - type: inspect
    source: lines
    path: ${with.path}
    follow: true
    tail: 16KiB
    where: item.text.contains(with.message)
    select: item.number
    expect: result.count > 0 || incident.events.exists(e, e.message.contains(with.message))
