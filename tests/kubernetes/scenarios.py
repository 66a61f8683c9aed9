"""`prove_PLAYBOOK` causes a fault and expects that playbook to end it after one approval. The
gallery's validation accepts it as that playbook's proof. `check_…` covers the other outcomes."""

import datetime

from cluster import require, wait_for
from tenant import READY, UNREADY, container, crashing, exited, waiting


def image_of(tenant, name):
    return container(tenant.get("Deployment", name)["spec"]["template"])["image"]


def release_broken_image(tenant):
    tenant.deploy("web", replicas=2, deadline=20)
    tenant.state_of = lambda pod: UNREADY if container(pod)["image"] == "app:2" else READY
    tenant.kubectl("set image deployment/web app=app:2")


def break_running_pods(tenant, state):
    """The cause has passed, so only the pods that met it are still backing off."""
    tenant.deploy("web")
    names = {pod["metadata"]["name"] for pod in tenant.pods()}
    tenant.state_of = lambda pod: state if pod["metadata"]["name"] in names else READY


def exhaust_memory(tenant):
    tenant.deploy("web", resources={"limits": {"memory": "300Mi"}})

    def state_of(pod):
        limit = int(container(pod)["resources"]["limits"]["memory"].removesuffix("Mi"))
        return READY if limit >= 450 else crashing("OOMKilled", 137)

    tenant.state_of = state_of


def prove_k8s_rollout_rollback(tenant, start):
    hale = start()
    release_broken_image(tenant)
    hale.requested("k8s_rollout_rollback")
    hale.alert("KubeDeploymentRolloutStuck", deployment="web")
    [incident] = hale.incidents()
    events = f"incidents/{incident['id']}"
    wait_for("the alert joins", lambda: len(hale.api(events)["incident"]["events"]) == 2)
    require(image_of(tenant, "web") == "app:2", "Hale acted without approval")
    hale.approve_once("k8s_rollout_rollback")
    hale.alert("KubeDeploymentRolloutStuck", "resolved", deployment="web")
    hale.is_resolved()
    require([container(pod)["image"] for pod in tenant.pods()] == ["app:1"] * 2, "wrong pods")


def prove_k8s_pod_crashloop_restart(tenant, start):
    hale = start()
    break_running_pods(tenant, crashing("Error", 1))
    hale.approve_once("k8s_pod_crashloop_restart")
    hale.is_resolved()
    require(tenant.available("web") == 1, "the deployment is unavailable")


def prove_k8s_image_pull_fix(tenant, start):
    hale = start()
    break_running_pods(tenant, waiting("ImagePullBackOff"))
    hale.approve_once("k8s_image_pull_fix")
    hale.is_resolved()
    require(tenant.available("web") == 1, "the deployment is unavailable")


def prove_k8s_pod_memory_limit_raise(tenant, start):
    hale = start()
    exhaust_memory(tenant)
    hale.approve_once("k8s_pod_memory_limit_raise")
    hale.is_resolved()
    limits = [container(pod)["resources"]["limits"]["memory"] for pod in tenant.pods()]
    require(limits == ["600Mi"], f"the limits are {limits}")


def prove_k8s_job_retry_failed(tenant, start):
    hale = start()
    tenant.state_of = lambda pod: exited(0 if "-again" in pod["metadata"]["name"] else 1)
    pod = {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app:1"}]}
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=70)
    job = {"spec": {"backoffLimit": 0, "template": {"spec": pod}}}
    spec = {"schedule": f"{soon.minute} * * * *", "timeZone": "Etc/UTC", "jobTemplate": job}
    tenant.create("CronJob", "report", spec=spec)
    hale.approve_once("k8s_job_retry_failed")
    hale.is_resolved()
    require("lastSuccessfulTime" in tenant.get("CronJob", "report")["status"], "no run succeeded")


def prove_k8s_hpa_max_raise(tenant, start):
    hale = start()
    tenant.deploy("web")
    tenant.serve_metric("queue", 4)
    target = {"type": "AverageValue", "averageValue": "1"}
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "maxReplicas": 3,
        "metrics": [
            {"type": "External", "external": {"metric": {"name": "queue"}, "target": target}}
        ],
    }
    tenant.create("HorizontalPodAutoscaler", "web", spec=spec)
    wait_for("the autoscaler is at its maximum", lambda: tenant.available("web") == 3)
    hale.alert("KubeHpaMaxedOut", horizontalpodautoscaler="web")
    hale.approve_once("k8s_hpa_max_raise")
    hale.alert("KubeHpaMaxedOut", "resolved", horizontalpodautoscaler="web")
    hale.is_resolved()
    require(tenant.available("web") == 4, "the deployment has not grown")


def placement(tenant):
    return {pod["metadata"]["labels"]["app"]: pod["spec"]["nodeName"] for pod in tenant.pods()}


def prove_k8s_node_pressure_evict(tenant, start):
    hale, (first, second) = start(), tenant.nodes
    tenant.deploy("db")
    tenant.deploy("cache", labels={"hale.dev/movable": "true"})
    tenant.conditions_of = lambda node, pods: {"MemoryPressure": str(len(pods) > 1)}
    hale.approve_once("k8s_node_pressure_evict")
    hale.is_resolved()
    require(placement(tenant) == {"db": first, "cache": second}, placement(tenant))
    require("Disabled" not in tenant.kubectl(f"get node {first}"), "the node is still cordoned")


def prove_k8s_node_drain_notready(tenant, start):
    hale, (first, second) = start(), tenant.nodes
    tenant.deploy("web")
    tenant.conditions_of = lambda node, pods: {"Ready": str(node != first)}
    hale.approve_once("k8s_node_drain_notready")
    require(placement(tenant) == {"web": second}, placement(tenant))
    tenant.conditions_of = lambda node, pods: {}
    hale.is_resolved()


def check_the_default_role_cannot_write(tenant, start):
    hale = start(role="reader")
    release_broken_image(tenant)
    hale.escalates("rbac.write")
    require(image_of(tenant, "web") == "app:2", "the deployment was changed")


def check_a_missing_kubectl_is_named(tenant, start):
    hale = start(has_kubectl=False)
    release_broken_image(tenant)
    hale.escalates("kubectl is not installed")


def check_an_alert_alone_names_its_container(tenant, start):
    hale = start(watches=False)
    exhaust_memory(tenant)
    wait_for("the pod crashes", lambda: tenant.available("web") == 0)
    hale.alert("ShopOutOfMemory", pod=tenant.pods()[0]["metadata"]["name"], container="app")
    hale.requested("k8s_pod_memory_limit_raise")


def check_false_reports_change_nothing(tenant, start):
    hale = start()
    tenant.deploy("web")
    event = {
        "involvedObject": {"kind": "Deployment", "namespace": tenant.name, "name": "web"},
        "source": {"host": tenant.nodes[0]},
        "type": "Warning",
        "reason": "ProgressDeadlineExceeded",
    }
    tenant.create("Event", "false", **event)
    hale.alert("KubeDeploymentRolloutStuck", deployment="web")
    hale.escalates("knows no fix that applies")


def check_a_stateful_set_gets_its_new_limit(tenant, start):
    hale, labels = start(), {"app": "db"}
    app = {"name": "app", "image": "app:1", "resources": {"limits": {"memory": "300Mi"}}}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [app]}}
    spec = {"serviceName": "db", "selector": {"matchLabels": labels}, "template": template}
    tenant.create("StatefulSet", "db", spec=spec)
    tenant.kubectl("rollout status statefulset/db --timeout=3m")

    def limit(pod):
        return container(pod)["resources"]["limits"]["memory"]

    tenant.state_of = lambda pod: crashing("OOMKilled", 137) if limit(pod) == "300Mi" else READY
    hale.approve("k8s_pod_memory_limit_raise")
    wait_for("the pod is replaced", lambda: [limit(pod) for pod in tenant.pods()] == ["600Mi"])


def check_a_rollback_skips_a_broken_revision(tenant, start):
    release_broken_image(tenant)
    tenant.state_of = lambda pod: READY if container(pod)["image"] == "app:1" else UNREADY
    wait_for("the second revision has a pod", lambda: len(tenant.pods()) == 3)
    tenant.kubectl("set image deployment/web app=app:3")
    start().approve("k8s_rollout_rollback")
    wait_for("the image changes", lambda: image_of(tenant, "web") != "app:3")
    require(image_of(tenant, "web") == "app:1", f"rolled back to {image_of(tenant, 'web')}")


def check_a_missing_secret_is_reported_in_one_incident(tenant, start):
    hale = start()
    break_running_pods(tenant, waiting("CreateContainerConfigError"))
    [incident] = wait_for("an incident opens", hale.incidents)
    path = f"incidents/{incident['id']}"
    wait_for("the deployment joins", lambda: "no available pod" in str(hale.api(path)))


def check_the_instance_label_of_an_application_shows_argo_cd(tenant, start):
    hale = start()
    tenant.create_custom("Application", "storefront")
    release_broken_image(tenant)
    tenant.kubectl("label deployment/web app.kubernetes.io/instance=storefront")
    hale.escalates("Argo CD would revert")


# In the rest, the test plays the controller. They check Hale's requests, and prove no playbook.


def check_flux_is_told_to_reset_its_retries(tenant, start):
    hale = start(experimental=["gitops_sync_retry"])
    tenant.create_custom(
        "HelmRelease", "web", status={"conditions": [{"type": "Ready", "status": "False"}]}
    )
    hale.alert(
        "FluxReconciliationFailure", kind="HelmRelease", name="web", exported_namespace=tenant.name
    )
    hale.approve("gitops_sync_retry")
    asked = wait_for(
        "Hale asks", lambda: tenant.get("HelmRelease", "web")["metadata"].get("annotations")
    )
    require(asked["reconcile.fluxcd.io/resetAt"] == asked["reconcile.fluxcd.io/requestedAt"], asked)
    tenant.patch("HelmRelease", "web", status={"conditions": [{"type": "Ready", "status": "True"}]})
    hale.succeeds()


def check_a_hanging_argo_sync_is_ended_and_repeated(tenant, start):
    hale = start(experimental=["gitops_sync_retry"])

    def status(sync, phase):
        return {
            "sync": {"status": sync},
            "operationState": {"phase": phase},
            "health": {"status": "Healthy"},
        }

    def phase():
        return tenant.get("Application", "web")["status"]["operationState"]["phase"]

    hanging = {"operation": {"sync": {}}, "status": status("OutOfSync", "Running")}
    tenant.create_custom("Application", "web", spec={"syncPolicy": {"automated": {}}}, **hanging)
    hale.alert("ArgoCdAppOutOfSync", name="web", exported_namespace=tenant.name)
    hale.approve("gitops_sync_retry")
    wait_for("Hale ends the sync", lambda: phase() == "Terminating")
    tenant.patch("Application", "web", operation=None, status=status("OutOfSync", "Failed"))
    wait_for("Hale starts another", lambda: "operation" in tenant.get("Application", "web"))
    tenant.patch("Application", "web", operation=None, status=status("Synced", "Succeeded"))
    hale.succeeds()


def check_a_claim_of_any_size_grows_by_half(tenant, start):
    hale, kind = start(experimental=["k8s_pvc_expand"]), "PersistentVolumeClaim"
    storage = {"metadata": {"name": "disk"}, "provisioner": "test", "allowVolumeExpansion": True}
    tenant.cluster.api("POST", "apis/storage.k8s.io/v1/storageclasses", storage)
    spec = {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"]}
    tenant.create(kind, "data", spec=spec | {"resources": {"requests": {"storage": "7Gi"}}})
    tenant.patch(kind, "data/status", status={"phase": "Bound", "capacity": {"storage": "7Gi"}})
    hale.alert("KubePersistentVolumeFillingUp", persistentvolumeclaim="data")
    hale.approve("k8s_pvc_expand")
    grown = {"storage": "11Gi"}
    wait_for(
        "Hale asks", lambda: tenant.get(kind, "data")["spec"]["resources"]["requests"] == grown
    )
    tenant.patch(kind, "data/status", status={"capacity": grown})
    hale.succeeds()
