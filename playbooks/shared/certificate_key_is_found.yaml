summary: Find an unexpired certificate's private key among the 3 newest that only root can write.
parameters:
  certificate: { type: text, description: The certificate's file. }
  places: { type: text_list, description: The files and directories to search. }
steps:
  - name: public_key
    type: command
    argv: [openssl, x509, -noout, -pubkey, -checkend, "0", -in, "${with.certificate}"]
    fail_action: escalate
    reason: The certificate is unreadable or has expired.
  - name: keys
    type: inspect
    source: files
    path: ${with.places}
    follow: true
    depth: 5
    pattern: '\.(pem|key)$'
    where: >-
      item.type == 'file' && item.uid == 0 && item.permissions.matches('^....-..-.$') &&
      item.text.contains('PRIVATE KEY-----') && !item.text.contains('CERTIFICATE-----')
    sort: item.age_seconds
    select: item.real_path
    first: 3
    expect: result.count > 0
    fail_action: escalate
  - name: first_key
    type: command
    argv: [openssl, pkey, -pubout, -passin, "pass:", -in, "${checks.keys.items[0]}"]
    expect_exit: [0, 1]
  - name: second_key
    type: command
    when: checks.keys.count > 1
    argv: [openssl, pkey, -pubout, -passin, "pass:", -in, "${checks.keys.items[1]}"]
    expect_exit: [0, 1]
  - name: third_key
    type: command
    when: checks.keys.count > 2
    argv: [openssl, pkey, -pubout, -passin, "pass:", -in, "${checks.keys.items[2]}"]
    expect_exit: [0, 1]
  - name: key
    type: value
    values:
      public: "[checks.first_key.stdout, checks.?second_key.?stdout.orValue(''), checks.?third_key.?stdout.orValue('')]"
      matching: "[0, 1, 2].filter(i, result.public[i] != '' && checks.public_key.stdout.contains(result.public[i]))"
      paths: result.matching.map(i, checks.keys.items[i])
    expect: result.paths != []
    fail_action: escalate
    reason: None of the newest keys belongs to the certificate. Configure the service's `certificate_key`.
