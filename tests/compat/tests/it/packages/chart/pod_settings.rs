//! The variables, listen addresses and stop sequence that the chart gives its pods in each mode.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};

use anyhow::{Context, Result};
use harness::cluster::SECRET;
use harness::{Connection, Launch, Port, Server, list, skip};
use serde_json::{Value, json};

use crate::fixtures::helm::{Helm, NEEDS, of_kind, text};

const REDIS: &str = "--set redis.url=redis://redis";

#[test]
fn the_grace_period_covers_the_wait_and_the_delay_of_each_mode() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let drain = "holdfast cluster drain http://127.0.0.1:4101";
    let default_hook = format!("{drain} --wait 60s --force");
    let long_hook = format!("{drain} --wait 300s --force");
    let immediate_hook = format!("{drain} --force");
    let tls_hook = "holdfast cluster drain https://localhost:4101 --wait 60s --force";
    let long = "--set shutdown.waitSeconds=300,shutdown.delaySeconds=20";
    let none = "--set shutdown.waitSeconds=0,shutdown.delaySeconds=0";

    for (options, hook, delay, grace) in [
        ("", default_hook.as_str(), Some("5s"), 95),
        // The values of an older chart, as after `--reuse-values`.
        (
            "--set shutdown=null,forceRollout=null",
            default_hook.as_str(),
            Some("5s"),
            95,
        ),
        (long, long_hook.as_str(), Some("20s"), 350),
        (none, immediate_hook.as_str(), Some("0s"), 30),
        ("--set tlsSecret=tls", tls_hook, Some("5s"), 95),
        (REDIS, "", Some("5s"), 35),
        ("--set dev=true", "", None, 30),
    ] {
        let pod = render_pod(&helm, options)?;
        let command = list(&pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]);
        let command: Vec<_> = command.iter().map(text).collect::<Result<_>>()?;

        assert_eq!(command.join(" "), hook, "{options}");
        assert_eq!(variable(&pod, "HOLDFAST_STOP_DELAY"), delay, "{options}");
        assert_eq!(pod["terminationGracePeriodSeconds"], grace, "{options}");
    }
    Ok(())
}

#[test]
fn the_monitor_sends_the_viewer_token_of_the_pods() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };

    for (options, secret) in [
        ("", "holdfast"),
        (REDIS, "holdfast"),
        ("--set existingSecret=own", "own"),
    ] {
        let options = format!("--set serviceMonitor.enabled=true {options}");
        let expected = json!({ "name": secret, "key": "viewer-token" });

        let objects = helm.render(&options)?;
        let endpoint = &of_kind(&objects, "ServiceMonitor")?["spec"]["endpoints"][0];
        assert_eq!(endpoint["authorization"]["credentials"], expected, "{options}");
        assert_eq!(
            viewer_token(&render_pod(&helm, &options)?),
            Some(&expected),
            "{options}"
        );
    }

    let unmonitored = render_pod(&helm, "--set existingSecret=own")?;
    assert_eq!(viewer_token(&unmonitored).context("no token")?["optional"], true);
    Ok(())
}

#[test]
fn a_variable_in_extra_env_replaces_the_charts_own() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let values = json!({ "extraEnv": [
        { "name": "POD_IP", "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } } },
        { "name": "HOLDFAST_BIND", "value": "$(POD_IP)" },
        { "name": "HOLDFAST_ADMIN_TOKEN", "value": "a token" },
        { "name": "NODE_IP", "value": "fd00::1" },
    ] });
    helm.write("variables.json", &values.to_string())?;

    for mode in ["", REDIS, "--set dev=true"] {
        let pod = render_pod(&helm, &format!("-f variables.json {mode}"))?;
        let variables = list(&pod["containers"][0]["env"]);
        let names: Vec<_> = variables
            .iter()
            .map(|variable| variable["name"].as_str())
            .collect();
        let position = |name: &str| names.iter().position(|found| *found == Some(name));

        assert_eq!(
            names.iter().collect::<BTreeSet<_>>().len(),
            names.len(),
            "{names:?}"
        );
        for extra in list(&values["extraEnv"]) {
            assert!(variables.contains(extra), "{extra} {mode}");
        }

        // Kubernetes expands only references to earlier variables.
        assert!(position("POD_IP") < position("HOLDFAST_BIND"), "{names:?}");
        assert!(
            position("NODE_IP") < position("HOLDFAST_PRIORITY_NETWORKS"),
            "{names:?}"
        );
    }
    Ok(())
}

#[test]
fn a_node_listens_on_all_three_ports_in_both_address_families() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_err() {
        return skip("needs IPv6 on the loopback interface");
    }

    let pod = render_pod(&helm, "")?;
    let port = Port::reserve()?;
    let bind = variable(&pod, "HOLDFAST_BIND").context("no address for clients")?;
    let listen = variable(&pod, "HOLDFAST_CLUSTER_LISTEN").context("no address for nodes")?;
    let listen = listen.replace("7901", &port.number().to_string());
    let advertise = format!("[::1]:{}", port.number());

    let launch = Launch::managed()
        .variable("HOLDFAST_BIND", bind)
        .variable("HOLDFAST_PRIORITY_NETWORKS", "::1")
        .variable("HOLDFAST_CLUSTER_LISTEN", &listen)
        .variable("HOLDFAST_CLUSTER_ADVERTISE", &advertise)
        .variable("HOLDFAST_CLUSTER_SEEDS", &advertise)
        .variable("HOLDFAST_CLUSTER_SECRET", SECRET);
    let server = Server::start(launch)?;

    for host in [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
        for bound in [server.sqs_address(), server.control_address()] {
            let address = SocketAddr::new(host, bound.port());
            let reply = Connection::open(address)?.request("GET", "/health", &[], b"")?;
            assert_eq!(reply.status, 200, "{address}");
        }
        TcpStream::connect((host, port.number())).with_context(|| format!("the cluster port at {host}"))?;
    }
    Ok(())
}

/// Returns the `spec` of the servers' pods.
fn render_pod(helm: &Helm, options: &str) -> Result<Value> {
    let objects = helm.render(options)?;
    let workload = of_kind(&objects, "StatefulSet").or_else(|_| of_kind(&objects, "Deployment"))?;
    Ok(workload["spec"]["template"]["spec"].clone())
}

/// Returns the key of a Secret from which a pod gets its viewer token.
pub(super) fn viewer_token(pod: &Value) -> Option<&Value> {
    let variables = list(&pod["containers"][0]["env"]);
    let found = variables
        .iter()
        .find(|variable| variable["name"] == "HOLDFAST_VIEWER_TOKEN")?;
    Some(&found["valueFrom"]["secretKeyRef"])
}

fn variable<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let variables = list(&pod["containers"][0]["env"]);
    variables.iter().find(|variable| variable["name"] == name)?["value"].as_str()
}
