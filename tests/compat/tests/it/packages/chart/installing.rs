//! The commands of the page against a real API server, which is shared because it takes seconds to start.

use std::fs;

use anyhow::{Context, Result};
use harness::{list, repository, skip};
use serde_json::{Value, json};

use super::pod_settings::viewer_token;
use crate::fixtures::api_server::ApiServer;
use crate::fixtures::documents::{script, section_of};
use crate::fixtures::helm::{CHART, Helm, NEEDS, blocks, secret_value, text};

/// The kind that the Prometheus Operator installs, without its schema.
const MONITOR_DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: servicemonitors.monitoring.coreos.com }
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: { kind: ServiceMonitor, plural: servicemonitors, singular: servicemonitor }
  versions:
    - name: v1
      served: true
      storage: true
      schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } }
";

#[test]
fn an_api_server_takes_the_chart_through_its_life() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let _server = ApiServer::start(&helm)?;
    enter_restricted_namespace(&helm, "chart")?;
    let secret = an_installation_makes_a_secret_and_restricted_pods(&helm)?;
    an_upgrade_keeps_the_secret_and_the_nodes(&helm, &secret)?;
    let secret = an_upgrade_adds_a_missing_viewer_token(&helm, &secret)?;
    a_survivor_is_recovered_as_the_runbook_says(&helm)?;
    a_backup_is_restored_as_the_runbook_says(&helm)?;
    the_cluster_is_resized_as_the_page_says(&helm)?;
    the_secret_and_the_nodes_outlive_the_release(&helm, &secret)?;
    a_development_server_installs_beside_it(&helm)?;
    enter_restricted_namespace(&helm, "redis")?;
    instances_over_redis_are_a_deployment_of_any_size(&helm)?;
    enter_restricted_namespace(&helm, "scaled")?;
    the_number_of_instances_can_be_left_to_kubectl(&helm)?;
    enter_restricted_namespace(&helm, "monitored")?;
    the_monitor_gets_a_token_that_an_existing_secret_lacks(&helm)?;
    enter_restricted_namespace(&helm, "manifest")?;
    helm_takes_over_the_plain_manifest(&helm)
}

fn an_installation_makes_a_secret_and_restricted_pods(helm: &Helm) -> Result<Value> {
    let notes = helm.run(&blocks("Installing", "sh")?[0])?;
    assert!(
        notes.contains("AWS_ENDPOINT_URL_SQS=http://holdfast.chart:4100"),
        "{notes}"
    );
    assert!(!notes.contains("cluster add"), "{notes}");
    let secret = helm.get("secret holdfast")?;
    let value = |key| secret_value(&secret, key);
    let values = [
        value("cluster-secret")?,
        value("admin-token")?,
        value("seal-key")?,
    ];
    assert!(
        values
            .iter()
            .all(|value| value.len() >= 32 && !notes.contains(value))
    );
    assert!(values[0] != values[1] && values[1] != values[2] && values[0] != values[2]);
    helm.run(&create_pod(helm, "holdfast")?)?;
    create_claims(helm, 3)?;
    Ok(secret["data"].clone())
}

fn an_upgrade_keeps_the_secret_and_the_nodes(helm: &Helm, secret: &Value) -> Result<()> {
    let upgrade = format!("helm upgrade holdfast {CHART} -f values.yaml");
    let pod = || Ok::<_, anyhow::Error>(helm.get("statefulset holdfast")?["spec"]["template"].take());
    let before = pod()?;
    helm.run(&format!("{upgrade} --set config.log.format=json"))?;
    assert_eq!(&helm.get("secret holdfast")?["data"], secret);
    assert_ne!(pod()?, before, "new settings restart the pods");

    helm.refused(&format!("{upgrade} --set nodes=5"), "`holdfast cluster add`")?;
    helm.refused(
        &format!("{upgrade} --set nodes=1 --set resizeFrom=5"),
        "has 3 nodes",
    )?;
    helm.refused(&format!("{upgrade} --set nodes=2"), "nodes")?;
    helm.refused(&format!("{upgrade} --set dev=true"), "cannot change `dev`")?;
    helm.refused(
        &format!("{upgrade} --set redis.url=redis://redis"),
        "cannot set or clear",
    )?;
    assert_eq!(helm.get("statefulset holdfast")?["spec"]["replicas"], 3);
    Ok(())
}

fn an_upgrade_adds_a_missing_viewer_token(helm: &Helm, before: &Value) -> Result<Value> {
    helm.run(r#"kubectl patch secret holdfast -p '{"data":{"viewer-token":null}}'"#)?;
    helm.run(&format!("helm upgrade holdfast {CHART} -f values.yaml"))?;

    let secret = helm.get("secret holdfast")?;
    assert_eq!(secret_value(&secret, "viewer-token")?.len(), 64);
    assert_eq!(secret["data"]["seal-key"], before["seal-key"]);
    Ok(secret["data"].clone())
}

fn the_number_of_instances_can_be_left_to_kubectl(helm: &Helm) -> Result<()> {
    let release = format!("holdfast {CHART} --set redis.url=redis://redis");
    let upgrade = |tag| {
        helm.run(&format!(
            "helm upgrade {release},redis.instances=null,image.tag={tag}"
        ))
    };
    let replicas = || anyhow::Ok(helm.get("deployment holdfast")?["spec"]["replicas"].take());

    helm.run(&format!("helm install {release}"))?;
    upgrade("a")?;
    assert_eq!(replicas()?, 3);

    helm.run("kubectl scale deployment holdfast --replicas 5")?;
    upgrade("b")?;
    assert_eq!(replicas()?, 5);
    Ok(())
}

fn the_monitor_gets_a_token_that_an_existing_secret_lacks(helm: &Helm) -> Result<()> {
    helm.write("monitors.yaml", MONITOR_DEFINITION)?;
    helm.run("kubectl create -f monitors.yaml")?;
    helm.run("kubectl wait crd servicemonitors.monitoring.coreos.com --for condition=established")?;
    helm.run("kubectl create secret generic own --from-literal=seal-key=mine")?;

    let upgrade_and_read_token = || {
        let values = "existingSecret=own,serviceMonitor.enabled=true";
        helm.run(&format!("helm upgrade --install holdfast {CHART} --set {values}"))?;

        let monitor = helm.get("servicemonitor holdfast")?;
        let sent = &monitor["spec"]["endpoints"][0]["authorization"]["credentials"];
        let set = helm.get("statefulset holdfast")?;
        assert_eq!(viewer_token(&set["spec"]["template"]["spec"]), Some(sent));

        let secret = helm.get(&format!("secret {}", text(&sent["name"])?))?;
        secret_value(&secret, text(&sent["key"])?)
    };

    let generated = upgrade_and_read_token()?;
    assert_eq!(generated.len(), 64);
    assert_eq!(upgrade_and_read_token()?, generated);

    helm.run(r#"kubectl patch secret own -p '{"stringData":{"viewer-token":"my token"}}'"#)?;
    assert_eq!(upgrade_and_read_token()?, "my token");
    Ok(())
}

fn the_cluster_is_resized_as_the_page_says(helm: &Helm) -> Result<()> {
    let blocks = blocks("Changing the number of nodes", "sh")?;
    // The other lines need running pods.
    let without_pods = |block: &str| {
        let needs_no_pod = |line: &&str| !line.contains(" exec ") && !line.contains(" rollout ");
        block.lines().filter(needs_no_pod).collect::<Vec<_>>().join("\n")
    };
    let notes = helm.run(&without_pods(&blocks[0]))?;
    assert_eq!(helm.get("statefulset holdfast")?["spec"]["replicas"], 5);
    let additions: Vec<_> = blocks[0].lines().filter(|line| line.contains(" exec ")).collect();
    assert_eq!(notes.matches("cluster add").count(), additions.len());
    for line in additions {
        assert!(notes.contains(line.trim_start_matches("kubectl")), "{notes}");
    }
    create_claims(helm, 5)?;
    // `resizeFrom` is needed only once.
    helm.run(&format!(
        "helm upgrade holdfast {CHART} -f values.yaml --set nodes=5"
    ))?;
    helm.run(&without_pods(&blocks[1]))?;
    assert_eq!(helm.get("statefulset holdfast")?["spec"]["replicas"], 3);
    Ok(())
}

fn the_secret_and_the_nodes_outlive_the_release(helm: &Helm, secret: &Value) -> Result<()> {
    let install = format!("helm install holdfast {CHART}");
    helm.run("helm uninstall holdfast")?;
    helm.refused(&format!("{install} --set nodes=1"), "has 3 nodes")?;
    helm.run(&install)?;
    assert_eq!(&helm.get("secret holdfast")?["data"], secret);
    helm.run("kubectl delete secret holdfast")?;
    helm.refused(
        &format!("helm upgrade holdfast {CHART}"),
        "the Secret holdfast is missing",
    )
}

fn a_development_server_installs_beside_it(helm: &Helm) -> Result<()> {
    let values = json!({
        "dev": true, "tlsSecret": "tls", "podAntiAffinity": "preferred", "imagePullSecrets": [{ "name": "registry" }],
        "service": { "type": "LoadBalancer" }, "nodeSelector": { "disk": "ssd" }, "tolerations": [{ "operator": "Exists" }],
        "backup": { "schedule": "7 * * * *", "to": "s3://backups/try", "existingSecret": "backup" },
        "serviceAccountIssuer": { "enabled": true },
        "issuers": [{ "name": "ci", "url": "https://ci.example.org", "audience": "holdfast", "caSecret": "ci" }],
        "podLabels": { "app": "other", "team": "007" }, "extraEnv": [{ "name": "HOLDFAST_LOG", "value": "debug" }],
    });
    helm.write("dev.json", &values.to_string())?;
    let notes = helm.run(&format!("helm install try {CHART} -f dev.json"))?;
    assert!(notes.contains("https://try-holdfast.chart:4100"), "{notes}");
    helm.run(&create_pod(helm, "try-holdfast")?)?;
    helm.refused("kubectl get secret try-holdfast", "not found")
}

fn instances_over_redis_are_a_deployment_of_any_size(helm: &Helm) -> Result<()> {
    let notes = helm.run(&format!(
        "REDIS_PASSWORD=password\n{}",
        blocks("Over Redis", "sh")?[0]
    ))?;
    assert!(
        notes.contains("exec deployment/holdfast -- holdfast key create"),
        "{notes}"
    );
    helm.refused("kubectl get statefulset holdfast", "not found")?;
    let secret = helm.get("secret holdfast")?["data"].take();

    let upgrade = format!("helm upgrade holdfast {CHART} -f values.yaml");
    helm.refused(&upgrade, "cannot set or clear")?;
    let values = "redis.url=rediss://user@redis:6380,redis.instances=8,redis.caSecret=ca";
    let upgrade = format!("{upgrade} --set {values}");
    helm.run(&upgrade)?;
    assert_eq!(helm.get("secret holdfast")?["data"], secret);
    let deployment = helm.get("deployment holdfast")?;
    assert_eq!(deployment["spec"]["replicas"], 8);
    let spec = &deployment["spec"]["template"]["spec"];
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "instance" }, "spec": spec });
    helm.write("pod.json", &pod.to_string())?;
    helm.run("kubectl create --dry-run=server -f pod.json; kubectl delete secret holdfast")?;
    helm.refused(&upgrade, "messages and access keys in Redis")
}

fn helm_takes_over_the_plain_manifest(helm: &Helm) -> Result<()> {
    helm.run(&blocks("The Secret", "sh")?[0])?;
    let [apply, take_over] = &blocks("Without Helm", "sh")?[..] else {
        anyhow::bail!("the section must have two commands");
    };
    helm.run(apply)?;
    helm.run(&create_pod(helm, "holdfast")?)?;
    // This shows that the namespace enforces the standard.
    helm.refused(
        "kubectl run plain --image=holdfast --dry-run=server",
        "seccompProfile",
    )?;

    let identities = || {
        let objects = helm.get("statefulsets,services,poddisruptionbudgets")?;
        let ids = list(&objects["items"])
            .iter()
            .map(|object| object["metadata"]["uid"].clone());
        Ok::<_, anyhow::Error>((ids.collect::<Vec<_>>(), helm.get("secret holdfast")?))
    };
    let before = identities()?;
    helm.run(take_over)?;
    assert_eq!(identities()?, before);
    helm.run(&create_pod(helm, "holdfast")?)?;

    let settings = secret_value(&helm.get("secret holdfast-config")?, "holdfast.toml")?;
    assert!(settings.contains("[server]"));
    Ok(())
}

fn a_survivor_is_recovered_as_the_runbook_says(helm: &Helm) -> Result<()> {
    (1..3).try_for_each(|number| bind_claim(helm, number, &format!("volume-{number}")))?;
    follow_runbook(helm, "No leader", "recover")?;
    assert_eq!(
        helm.run("kubectl get pvc -o name")?,
        "persistentvolumeclaim/data-holdfast-0\n"
    );
    assert_eq!(
        helm.get("pv volume-2")?["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );
    assert_eq!(helm.get("statefulset holdfast")?["spec"]["replicas"], 3);
    create_claims(helm, 3)
}

fn a_backup_is_restored_as_the_runbook_says(helm: &Helm) -> Result<()> {
    helm.write("backups.yaml", &blocks("Backups", "yaml")?.concat())?;
    helm.run(&format!(
        "helm upgrade holdfast {CHART} -f values.yaml -f backups.yaml"
    ))?;
    // One claim has a new volume, one has none, and one is gone.
    bind_claim(helm, 0, "empty-volume")?;
    helm.run("kubectl delete pvc data-holdfast-2")?;
    follow_runbook(helm, "Restoring on Kubernetes", "restore")?;
    let claims = helm.get("pvc")?;
    let [claim] = list(&claims["items"]) else {
        anyhow::bail!("{claims}");
    };
    let set = helm.get("statefulset holdfast")?;
    assert_eq!(claim["metadata"]["name"], "data-holdfast-0");
    assert_eq!(claim["spec"], set["spec"]["volumeClaimTemplates"][0]["spec"]);
    assert_eq!(
        helm.get("pv empty-volume")?["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );
    assert_eq!(set["spec"]["replicas"], 3);
    assert_eq!(helm.get("cronjob holdfast-backup")?["spec"]["suspend"], false);
    assert_eq!(list(&helm.get("jobs")?["items"]).len(), 1);
    create_claims(helm, 3)
}

/// Runs the commands of a runbook that applies `VERB.yaml`, which has the pod `holdfast-VERB`.
fn follow_runbook(helm: &Helm, heading: &str, verb: &str) -> Result<()> {
    let page = fs::read_to_string(repository().join("docs/operations/runbooks.md"))?;
    let steps = script(section_of(&page, heading).context("no such runbook")?);
    // No kubelet runs pods, so the test reports the end of this one, and skips what needs the others.
    let needs_no_pod = |line: &&str| !line.contains(" exec ") && !line.contains(" rollout ");
    let steps = steps.lines().filter(needs_no_pod).collect::<Vec<_>>().join("\n");
    let apply = format!("kubectl apply -f {verb}.yaml");
    let status = json!({ "status": { "phase": "Succeeded" } });
    let end = format!("kubectl patch pod holdfast-{verb} --subresource status -p '{status}'");
    helm.run(&steps.replace(&apply, &format!("{apply}; {end}")))
        .map(drop)
}

/// Gives a node's claim a volume that would be deleted with it.
fn bind_claim(helm: &Helm, number: usize, name: &str) -> Result<()> {
    let volume = json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name }, "spec": {
        "capacity": { "storage": "20Gi" }, "accessModes": ["ReadWriteOnce"], "persistentVolumeReclaimPolicy": "Delete",
        "csi": { "driver": "test", "volumeHandle": name },
    } });
    let bound = json!({ "spec": { "volumeName": name } });
    let script =
        format!("kubectl create -f - <<< '{volume}'; kubectl patch pvc data-holdfast-{number} -p '{bound}'");
    helm.run(&script).map(drop)
}

/// Creates a namespace that enforces the `restricted` Pod Security Standard, and makes it the current one.
pub(super) fn enter_restricted_namespace(helm: &Helm, name: &str) -> Result<()> {
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
    let namespace =
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } });
    helm.write("namespace.json", &namespace.to_string())?;
    let script =
        format!("kubectl create -f namespace.json; kubectl config set-context --current --namespace {name}");
    helm.run(&script).map(drop)
}

/// Returns a command that asks whether the pod that a StatefulSet's controller would create is admitted.
fn create_pod(helm: &Helm, name: &str) -> Result<String> {
    let mut set = helm.get(&format!("statefulset {name}"))?;
    let mut spec = set["spec"]["template"]["spec"].take();
    for claim in list(&set["spec"]["volumeClaimTemplates"]) {
        let volume = text(&claim["metadata"]["name"])?;
        let source =
            json!({ "name": volume, "persistentVolumeClaim": { "claimName": format!("{volume}-{name}-0") } });
        spec["volumes"].as_array_mut().context("no volumes")?.push(source);
    }
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": format!("{name}-0") }, "spec": spec });
    helm.write("pod.json", &pod.to_string())?;
    Ok("kubectl create --dry-run=server -f pod.json".to_owned())
}

/// Creates the volume claims of the first nodes, as the StatefulSet's controller would.
fn create_claims(helm: &Helm, nodes: usize) -> Result<()> {
    let set = helm.get("statefulset holdfast")?;
    let template = &set["spec"]["volumeClaimTemplates"][0];
    let volume = text(&template["metadata"]["name"])?;
    let claim = |number| {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": template["spec"],
            "metadata": { "name": format!("{volume}-holdfast-{number}") },
        })
    };
    let claims: Vec<_> = (0..nodes).map(claim).collect();
    helm.write(
        "claims.json",
        &json!({ "apiVersion": "v1", "kind": "List", "items": claims }).to_string(),
    )?;
    helm.run("kubectl apply -f claims.json").map(drop)
}
