metadata:
  name: k8s_job_retry_failed
  version: "2.1.0"
  summary: Run a failed job of a Kubernetes CronJob once more, and wait for it to complete.
  description: >
    A Kubernetes job of a cron job has failed: KubeJobFailed fires, "Job has reached the specified
    backoff limit", BackoffLimitExceeded or DeadlineExceeded is its reason, and the next scheduled
    run is far away. Starts the job once more from its cron job's template and waits for its end. A
    failed job is retried one single time.
  tags: [kubernetes, job, cronjob, batch, retry]
  impact: change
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
    events:
      - { kind: kubernetes, name: CronJobFailed }
      - { kind: alert, labels: "*workload=Job/*" }
    logs:
      - "job has reached the specified backoff limit"
      - "backofflimitexceeded"
      - "kubejob(failed|notcompleted|completion)"
  scope: service
  max_duration: 1h
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/workloads/controllers/job/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_create/kubectl_create_job/

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl reaches the cluster.
    from: service.kubectl_options
    default: [--kubeconfig=/etc/kubernetes/admin.conf]
  namespace:
    type: text
    description: The job's namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  job:
    type: text
    description: The job that failed.
    from: incident.labels.job_name
    pattern: "[a-z0-9]([-a-z0-9]{0,54}[a-z0-9])?"

diagnose:
  - name: job_failed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Failed")].status}']
    expect: result.stdout == 'True'
    timeout: 7s

pre_execution_checks:
  - name: job_is_still_failed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Failed")].status}']
    expect: result.stdout == 'True'
  - name: not_retried_yet
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}-again", --ignore-not-found,
      -o, name]
    expect: result.stdout == ''
    fail_action: escalate
    reason: The job has already been retried once.
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      verb: create
      resource: jobs.batch
  - name: cron_job
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}",
      -o, 'jsonpath={.metadata.ownerReferences[?(@.kind=="CronJob")].name}']
    expect: result.stdout != ''
    fail_action: escalate
    reason: A job that an operator started may not be safe to repeat.
  - name: no_run_is_active
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, cronjob, "${checks.cron_job.stdout}",
      -o, "jsonpath={.status.active[*].name}"]
    expect: result.stdout == ''

steps:
  - name: retry
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}",
      create, job, "${params.job}-again", "--from=cronjob/${checks.cron_job.stdout}"]

verification:
  - name: job_ends
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}",
      wait, "job/${params.job}-again", '--for=jsonpath={.status.conditions[0].status}=True', --timeout=50m]
    timeout: 51m
    reason: A job gets its first condition when it succeeds or fails.
  - name: job_succeeded
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, job, "${params.job}-again",
      -o, 'jsonpath={.status.conditions[?(@.type=="Complete")].status}']
    expect: result.stdout == 'True'
    retries: 10
    retry_delay: 3s

no_rollback_reason: A run cannot be undone. If it fails too, its pods are kept for their logs.
