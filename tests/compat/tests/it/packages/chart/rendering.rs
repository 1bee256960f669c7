//! What `helm template` makes of values, without a cluster.

use std::collections::BTreeSet;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use harness::{ACCESS_KEY_ID, ACCOUNT, Launch, Port, Server, Signer, eventually, list, repository, skip};
use serde_json::{Value, json};

use crate::fixtures::helm::{CHART, Helm, NEEDS, blocks, of_kind, secret_value, text};
use crate::fixtures::tls::Authority;

const MANIFEST_HEADER: &str = r#"# Three nodes of one cluster. Make the secrets first, only once, and save the seal key elsewhere too:
#
#   kubectl create secret generic holdfast \
#     --from-literal=cluster-secret="$(openssl rand -hex 32)" --from-literal=admin-token="$(openssl rand -hex 32)" \
#     --from-literal=seal-key="$(openssl rand -hex 32)" --from-literal=viewer-token="$(openssl rand -hex 32)"
#   kubectl create secret generic holdfast-config --from-file=holdfast.toml
#
# holdfast.toml has the keys of clients ([[key]]) and options. See docs/operations/kubernetes.md.
#
# Rendered from deploy/helm/holdfast by: UPDATE_REFERENCE=1 cargo xtask test --only 'test(the_plain_manifest)'
"#;
/// Installations of the manifest have these Secrets and this tag, and may use more memory than the chart's limit.
const MANIFEST_VALUES: &str = "--set existingSecret=holdfast --set existingConfigSecret=holdfast-config \
    --set image.tag=latest --set resources=null";
const UNKNOWN_TO_THE_MONITOR: &str =
    "{ serviceMonitor: { enabled: true }, extraEnv: [{ name: HOLDFAST_VIEWER_TOKEN, value: a }] }";
/// Has a meaning in TOML, YAML, JSON and Helm's templates.
const AWKWARD: &str = "a\"b'c\\u0041 # é😀\n[[key]]\n---\n{{ fail 1 }} <no value> $(POD_NAME)\t, x";

#[test]
fn the_plain_manifest_is_rendered_from_the_chart() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let rendered = helm.run(&format!("helm template holdfast {CHART} {MANIFEST_VALUES}"))?;
    let is_kept = |line: &&str| !line.is_empty() && !line.starts_with("# Source: ");
    let lines: Vec<_> = rendered.lines().skip(1).filter(is_kept).collect();
    let manifest = format!("{MANIFEST_HEADER}{}\n", lines.join("\n"));
    let path = repository().join("deploy/kubernetes/holdfast.yaml");
    if env::var_os("UPDATE_REFERENCE").is_some() {
        fs::write(&path, &manifest)?;
    }
    assert_eq!(fs::read_to_string(path)?, manifest, "run with UPDATE_REFERENCE=1");
    Ok(())
}

#[test]
fn the_chart_in_a_clone_renders_like_the_package_with_a_memory_limit_and_no_random_secret() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let objects = helm.render("")?;
    let packed = fs::read_to_string(helm.path("rendered.yaml"))?;
    assert_eq!(helm.run("helm template holdfast deploy/helm/holdfast")?, packed);
    assert!(packed.contains("The Secret holdfast is not rendered"));
    let container = &of_kind(&objects, "StatefulSet")?["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(container["resources"]["limits"]["memory"], "1Gi");
    assert_eq!(
        container["image"],
        concat!("holdfast:", env!("CARGO_PKG_VERSION"))
    );
    Ok(())
}

#[test]
fn values_reach_the_server_as_they_were_written() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let secret = format!("{AWKWARD}\u{1}x");
    let tags = json!({ "a.b = \"c\"": AWKWARD, "number": "007", "empty": "" });
    let filter = json!({ "total": [{ "numeric": [">", 1_000_000] }], "coupon": [null] });
    let values = json!({
        "config": {
            "store": { "cache_bytes": 67_108_864 },
            "key": [{ "account": ACCOUNT, "access_key_id": ACCESS_KEY_ID, "secret_access_key": secret }],
        },
        "queues": [{
            "name": "orders", "account": ACCOUNT, "visibility": 120, "tags": tags,
            "dlq": { "queue": "failed", "max_receives": 5 },
        }],
        "topics": [{
            "name": "events", "account": ACCOUNT,
            "subscriptions": [{ "queue": "orders", "raw": true, "filter": filter, "scope": "body" }],
        }],
        "podAnnotations": { "note": "true\n---\nkind: {{ fail 1 }}" },
        "existingSecret": "123",
    });
    helm.write("awkward.json", &values.to_string())?;
    let objects = helm.render("-f awkward.json")?;
    let pod = &of_kind(&objects, "StatefulSet")?["spec"]["template"];
    assert_eq!(
        pod["metadata"]["annotations"]["note"],
        values["podAnnotations"]["note"]
    );
    let is_named = |variable: &Value| variable["valueFrom"]["secretKeyRef"]["name"] == "123";
    assert!(list(&pod["spec"]["containers"][0]["env"]).iter().any(is_named));

    let settings = secret_value(of_kind(&objects, "Secret")?, "holdfast.toml")?;
    assert!(settings.contains(r#"\"coupon\":[null]"#), "{settings}");
    helm.write("holdfast.toml", &settings)?;
    let file = helm.path("holdfast.toml").display().to_string();
    let server = Server::start(Launch::without_keys().variable("HOLDFAST_CONFIG", &file))?;
    let mut sqs = server.sqs().signing(Signer::new(ACCESS_KEY_ID, &secret));
    assert_eq!(
        sqs.call("ListQueueTags", json!({ "QueueUrl": "orders" }))?["Tags"],
        tags
    );
    let queue = sqs.call(
        "GetQueueAttributes",
        json!({ "QueueUrl": "orders", "AttributeNames": ["All"] }),
    )?;
    assert_eq!(queue["Attributes"]["VisibilityTimeout"], "120");
    Ok(())
}

#[test]
fn bad_values_are_refused_by_name() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    for (values, cause) in [
        ("nodes: 4", "/nodes"),
        ("replicas: 3", "replicas"),
        ("storage: { size: lots }", "/storage/size"),
        ("image: { tag: \"1\\nhostNetwork: true\" }", "/image/tag"),
        ("queues: [{ name: a b }]", "/queues/0/name"),
        (
            "queues: [{ name: a, account: 000000000000 }]",
            "/queues/0/account",
        ),
        ("queues: [{ name: a, visiblity: 2m }]", "visiblity"),
        (
            "config: { server: { port: 80 } }",
            "config.server.port cannot be set",
        ),
        ("config: { server: { tls_cert: a.pem } }", "use `tlsSecret`"),
        ("backup: { schedule: \"@daily\" }", "backups need all of"),
        ("backup: { deadlineSeconds: 0 }", "/backup/deadlineSeconds"),
        ("shutdown: { delaySeconds: 61 }", "/shutdown/delaySeconds"),
        (
            "config: { server: { stop_delay: 5s } }",
            "use `shutdown.delaySeconds`",
        ),
        ("backup: { to: /backups }", "/backup/to"),
        (UNKNOWN_TO_THE_MONITOR, "use the key viewer-token"),
        ("redis: { url: redis }", "/redis/url"),
        (
            "redis: { url: \"redis://:secret@redis\" }",
            "use `redis.passwordSecret`",
        ),
        ("redis: { passwordSecret: redis }", "need `redis.url`"),
        ("{ dev: true, redis: { url: \"redis://redis\" } }", "only one of"),
        ("config: { queue: [{ name: a }] }", "use `queues`"),
        (
            "{ existingConfigSecret: own, queues: [{ name: a }] }",
            "`existingConfigSecret` replaces",
        ),
        (
            "{ tlsSecret: tls, serviceMonitor: { enabled: true } }",
            "`serviceMonitor.tlsConfig`",
        ),
    ] {
        helm.write("bad.yaml", values)?;
        let refused = helm.refused(&format!("helm template holdfast {CHART} -f bad.yaml"), cause);
        refused.context(values)?;
    }
    Ok(())
}

#[test]
fn bad_issuers_are_refused_by_name() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let issuer =
        |fields: &str| format!("issuers: [{{ name: k8s, url: https://login.example.org, {fields} }}]");
    let own = "serviceAccountIssuer: { enabled: true }";
    for (values, cause) in [
        (issuer(""), "needs `audience`"),
        (issuer("client_id: holdfast"), "needs `redirect_url`"),
        (issuer("audience: a, existingSecret: s"), "needs `client_id`"),
        (
            issuer("client_id: a, redirect_url: https://a.example.org"),
            "/issuers/0/redirect_url",
        ),
        (issuer("audience: a, client_secret: s"), "client_secret"),
        (
            format!("{own}\n{}", issuer("audience: a")),
            "two issuers have the name k8s",
        ),
        (format!("{own}\nexistingConfigSecret: own"), "replaces `issuers`"),
        (
            own.replace('}', ", url: http://kubernetes }"),
            "/serviceAccountIssuer/url",
        ),
        (own.replace('}', ", audience: null }"), "audience"),
        ("config: { auth: { issuers: [] } }".to_owned(), "use `issuers`"),
    ] {
        helm.write("bad.yaml", &values)?;
        let refused = helm.refused(&format!("helm template holdfast {CHART} -f bad.yaml"), cause);
        refused.context(values)?;
    }
    Ok(())
}

#[test]
fn the_secrets_of_issuers_are_files_that_the_server_finds() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    // Nothing listens there.
    let port = Port::reserve()?;
    let url = format!("https://{}", port.address());
    let values = json!({ "config": { "auth": { "api_key": "a key beside the issuers" } }, "issuers": [
        { "name": "..", "url": url, "audience": "a \"b\" # {{ fail 1 }}", "jwksSecret": "123" },
        {
            "name": "corp", "url": url, "client_id": "007", "redirect_url": "https://queues.example.org/console/",
            "scope": "openid groups", "existingSecret": "sign-in", "caSecret": "authority",
        },
    ] });
    helm.write("issuers.json", &values.to_string())?;
    let objects = helm.render("-f issuers.json")?;
    assert!(of_kind(&objects, "ServiceAccount").is_err());
    let pod = &of_kind(&objects, "StatefulSet")?["spec"]["template"]["spec"];
    let named = |array: &Value| list(array).iter().find(|item| item["name"] == "issuers").cloned();
    let volume = named(&pod["volumes"]).context("no volume")?;
    let mount = named(&pod["containers"][0]["volumeMounts"]).context("no mount")?;

    let point = "axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU";
    let (x, y) = point.split_once(' ').context("no coordinates")?;
    let keys = json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "base point", "x": x, "y": y }] });
    let secrets = json!({
        "123": { "jwks.json": keys.to_string() },
        "sign-in": { "client-secret": "the client's secret\n" },
        "authority": { "ca.crt": Authority::new()?.pem() },
    });
    let sources = list(&volume["projected"]["sources"]);
    assert_eq!(sources.len(), 3);
    for secret in sources.iter().map(|source| &source["secret"]) {
        let item = &secret["items"][0];
        helm.write(
            text(&item["path"])?,
            text(&secrets[text(&secret["name"])?][text(&item["key"])?])?,
        )?;
    }
    let settings = secret_value(of_kind(&objects, "Secret")?, "holdfast.toml")?;
    assert_eq!(
        settings.matches(text(&mount["mountPath"])?).count(),
        3,
        "{settings}"
    );
    let folder = helm.path(".").display().to_string();
    helm.write(
        "holdfast.toml",
        &settings.replace(text(&mount["mountPath"])?, &folder),
    )?;
    let launch = Launch::managed().variable("HOLDFAST_SEAL_KEY", "the seal key of the chart");
    let server = Server::start(launch.variable("HOLDFAST_CONFIG", &format!("{folder}/holdfast.toml")))?;
    eventually(|| {
        let issuers = server.admin().get("/issuers")?["issuers"].take();
        ensure!(
            issuers[0]["keys"] == 1 && issuers[1]["sign_in"] == true,
            "{issuers}"
        );
        Ok(())
    })
}

#[test]
fn prometheus_gets_the_alerts_of_the_one_file_and_a_job_that_they_match() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let objects = helm.render("--namespace shop --set serviceMonitor.enabled=true,alerts.enabled=true")?;
    // kubectl reads only YAML that has a kind.
    let alerts = fs::read_to_string(repository().join("deploy/prometheus/alerts.yaml"))?;
    helm.write("alerts.yaml", &format!("apiVersion: v1\nkind: Alerts\n{alerts}"))?;
    let groups = &of_kind(&objects, "PrometheusRule")?["spec"]["groups"];
    assert!(!list(groups).is_empty());
    assert_eq!(groups, &helm.read("alerts.yaml")?[0]["groups"]);

    let monitor = &of_kind(&objects, "ServiceMonitor")?["spec"];
    let endpoint = &monitor["endpoints"][0];
    assert_eq!(
        endpoint["relabelings"][0]["replacement"],
        "holdfast/shop/holdfast"
    );
    let is_scraped = |object: &&Value| {
        let has_port = list(&object["spec"]["ports"])
            .iter()
            .any(|port| port["name"] == endpoint["port"]);
        has_port && object["metadata"]["labels"]["app"] == monitor["selector"]["matchLabels"]["app"]
    };
    let scraped: Vec<_> = objects.iter().filter(is_scraped).collect();
    assert_eq!(scraped.len(), 1, "each node is scraped once");
    assert_eq!(scraped[0]["spec"]["publishNotReadyAddresses"], true);
    Ok(())
}

#[test]
fn the_backup_job_reaches_ready_servers_and_is_not_taken_for_one() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    helm.write("backup.yaml", &blocks("Backups", "yaml")?.concat())?;
    // After `--reuse-values` from an older chart, the deadline has no value.
    let objects = helm.render("-f backup.yaml --set backup.deadlineSeconds=null")?;
    let job = &of_kind(&objects, "CronJob")?["spec"]["jobTemplate"]["spec"];
    assert_eq!(job["activeDeadlineSeconds"], 3600);

    let pod = &job["template"];
    let container = &pod["spec"]["containers"][0];
    let expected = "backup create http://holdfast-control:4101 --to s3://example-backups/prod --keep 7d";
    assert_eq!(container["args"], expected.split(' ').collect::<Value>());
    assert_eq!(container["envFrom"][0]["secretRef"]["name"], "holdfast-backup");
    let service = objects
        .iter()
        .find(|object| object["metadata"]["name"] == "holdfast-control");
    let selected = &service.context("no Service")?["spec"]["selector"]["app"];
    let server = &of_kind(&objects, "StatefulSet")?["spec"]["template"];
    assert_eq!(&server["metadata"]["labels"]["app"], selected);
    assert_ne!(&pod["metadata"]["labels"]["app"], selected);
    Ok(())
}

#[test]
fn the_schema_knows_every_field_of_queues_and_topics() -> Result<()> {
    let schema = fs::read(repository().join("deploy/helm/holdfast/values.schema.json"))?;
    let schema: Value = serde_json::from_slice(&schema)?;
    let reference = fs::read_to_string(repository().join("docs/reference/configuration.md"))?;
    let names = reference
        .lines()
        .filter_map(|line| line.strip_prefix("- `")?.split_once("`: "));
    let is_field = |name: &&str| name.starts_with("queue.") || name.starts_with("topic.");
    let fields: BTreeSet<_> = names.map(|(name, _)| name).filter(is_field).collect();
    assert!(fields.contains("topic.subscriptions.queue"));
    for field in fields {
        let (table, path) = field.split_once('.').context("no dot")?;
        let found = path
            .split('.')
            .fold(&schema["definitions"][table], |parent, name| {
                &parent.get("items").unwrap_or(parent)["properties"][name]
            });
        assert!(found.is_object(), "values.schema.json lacks {field}");
    }
    Ok(())
}
