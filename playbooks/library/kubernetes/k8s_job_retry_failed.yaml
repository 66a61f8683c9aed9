metadata:
  name: k8s_job_retry_failed
  version: "1.0.0"
  description: >
    A Kubernetes job of a cron job has failed: KubeJobFailed fires, "Job has reached the specified
    backoff limit", BackoffLimitExceeded or DeadlineExceeded is its reason, and the next scheduled
    run is far away. Starts the job once more from its cron job's template and waits for its end. A
    failed job is retried one single time.
  tags: [kubernetes, job, cronjob, batch, retry]
  impact: routine
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - deployment rollout
    - oomkilled
    - imagepullbackoff
  signature:
    series:
      - { metric: kube_job_status_failed, direction: above }
      - { metric: kube_job_failed, direction: above }
      - { metric: kube_cronjob_status_last_successful_time }
    logs:
      - "job has reached the specified backoff limit"
      - "backofflimitexceeded"
      - "kubejob(failed|notcompleted|completion)"
  scope: service
  max_duration: 1h
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/workloads/controllers/job/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_create/kubectl_create_job/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  namespace:
    type: text
    description: The namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  job:
    type: text
    description: The job that failed.
    from: incident.labels.job_name
    pattern: "[a-z0-9]([-a-z0-9]{0,54}[a-z0-9])?"

diagnose:
  - name: the_job_has_failed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}", -o, 'jsonpath={.status.conditions[?(@.type=="Failed")].status}']
    expect: result.stdout == 'True'
    timeout: 3500ms

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_has_failed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}", -o, 'jsonpath={.status.conditions[?(@.type=="Failed")].status}']
    expect: result.stdout == 'True'
    timeout_seconds: 20
  - name: its_cron_job
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}", -o, 'jsonpath={.metadata.ownerReferences[?(@.kind=="CronJob")].name}']
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
    reason: A job that somebody started by hand is theirs to start again.
  - name: it_was_not_retried_yet
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}-again", --ignore-not-found, -o, name]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: What fails twice has a cause.
  - name: no_other_run_is_active
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, cronjob, "${checks.its_cron_job.stdout}", -o, "jsonpath={.status.active[*].name}"]
    expect: result.stdout == ''
    timeout_seconds: 20
    reason: The next run is under way already.

steps:
  - name: run_it_again
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", create, job, "${params.job}-again", "--from=cronjob/${checks.its_cron_job.stdout}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_has_completed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", wait, "job/${params.job}-again", --for=condition=Complete, --timeout=50m]
    timeout: 51m
    fail_action: escalate

no_rollback_reason: A job that ran can't be un-run; one that fails again is left for whoever reads
  its log.
