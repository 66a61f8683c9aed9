summary: No message of the incident says that a certificate authority is limiting requests.
steps:
  - name: no_rate_limit_is_reported
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches(
      '(?i)rate.?limit|retry.?after|too many (failed |new )?(authori[sz]ation|certificate|registration|order|request)'))
    fail_action: escalate
    reason: Another request would extend the limit.
