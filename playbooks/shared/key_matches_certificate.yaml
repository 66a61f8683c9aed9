summary: A private key belongs to a certificate. Only the public keys are read into the record.
parameters:
  certificate: { type: text, description: The PEM file of the certificate. }
  key: { type: text, description: The PEM file of the private key. }
steps:
  - name: public_key
    type: command
    argv: [openssl, x509, -noout, -pubkey, -in, "${with.certificate}"]
    fail_action: escalate
  - name: key_matches
    type: command
    argv: [openssl, pkey, -passin, "pass:", -pubout, -in, "${with.key}"]
    expect: result.stdout == checks.public_key.stdout
    fail_action: escalate
