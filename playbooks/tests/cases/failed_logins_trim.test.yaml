defaults:
  facts: { space: { is_significant: true, bytes: 3000000000 } }

cases:
  - name: cuts btmp at a whole record
    expect: { outcome: runs, steps: [cut], actions: { cut: "record_bytes=384" } }

  - name: keeps the evidence of an investigation
    facts: { space: { hold: { path: /var/log/LEGAL_HOLD, reason: on_hold } } }
    expect: { outcome: declines, because: not_on_hold }

  - name: keeps a file that is not what fills the disk
    facts: { space: { is_significant: false } }
    expect: { outcome: declines, because: btmp_takes_the_space }
