"""A team's own fault, for which the library has no playbook."""

import json

from receivers import say

JOB = """\
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'test ! -e /srv/batch || { echo "<3>batch $$$$ does not balance"; exit 7; }'
"""
SCRIPT = """\
#!/bin/bash
set -euo pipefail
batch=/srv/batch
mv "${batch}" "${batch}.rejected"
systemctl start settle.service
"""
FAULT = "touch /srv/batch; ! systemctl start settle.service"


def own_script(lab):
    """One host's failed job and a script become a playbook, which repairs another host."""
    lab.start()
    first, second = lab.web
    for host in lab.web:
        host.write("/etc/systemd/system/settle.service", JOB)
        host.run("systemctl daemon-reload; systemctl start settle.service")
    lab.step(f"a job fails on {first.name}")
    first.run(FAULT)
    lab.db.wait_until("hale audit tail --json | grep -q settle")
    # The command exits with 1 while an incident is open.
    incidents = json.loads(lab.db.attempt("hale incidents --json").stdout)
    incident = next(i["id"] for i in incidents if i["service"] == "settle")

    lab.db.write("/root/reject.sh", SCRIPT)
    for command in [
        f"new batch_reject --from-incident {incident} --script reject.sh --dir runbooks",
        "lint runbooks",
        "test runbooks/batch_reject.yaml",
        "publish runbooks",
    ]:
        say(lab.db.name, lab.db.run(f"cd /root; hale playbook {command}"))
    for host in lab.web:
        host.wait_until("hale playbook show batch_reject")
    run = f"hale playbook run batch_reject --host {first.name} --incident {incident} --wait"
    say(lab.db.name, lab.db.run(run))

    lab.step(f"the job fails on {second.name}")
    second.run(FAULT)
    lab.db.wait_until("hale approve | grep -q batch_reject")
    request = next(r for r in lab.db.hale("approve") if r["playbook"] == "batch_reject")
    second.run("test -e /srv/batch")
    shown = lab.db.run(f"hale approve {request['id']}")
    say(lab.db.name, shown)
    lab.expect('mv "${batch}"' in shown, "the request does not show the script")
    lab.wait_for_runs(2)
    outcomes = [record["outcome"]["status"] for record in lab.runs(lab.db)]
    lab.expect(outcomes == ["success", "success"], f"the runs ended with {outcomes}")
    second.run("test -e /srv/batch.rejected && ! systemctl is-failed settle.service")
