//! A Kubernetes API server with its etcd, on loopback. It validates and stores objects; nothing schedules or runs pods.

use std::fs::{self, File};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{Port, tool, wait_for};
use serde_json::json;

use super::helm::Helm;

const START_LIMIT: Duration = Duration::from_secs(90);

/// Both processes are killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct ApiServer {
    processes: Vec<Child>,
    ports: [Port; 3],
}

impl ApiServer {
    /// Starts a server, and points the `helm` and `kubectl` of this folder at it.
    pub(crate) fn start(helm: &Helm) -> Result<Self> {
        let mut server = Self {
            processes: Vec::new(),
            ports: [Port::reserve()?, Port::reserve()?, Port::reserve()?],
        };
        let [api, store, peer] = server.ports.each_ref().map(Port::number);
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned(), "localhost".to_owned()])?;
        helm.write("api.crt", &issued.cert.pem())?;
        helm.write("api.key", &issued.signing_key.serialize_pem())?;
        let token = "chart-tests";
        helm.write("tokens.csv", &format!("{token},admin,admin,system:masters\n"))?;
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{ "name": "test", "cluster": {
                "server": format!("https://127.0.0.1:{api}"), "certificate-authority": "api.crt",
            } }],
            "users": [{ "name": "admin", "user": { "token": token } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "admin" } }],
        });
        helm.write("kubeconfig", &kubeconfig.to_string())?;

        let [store, peer] = [store, peer].map(|port| format!("http://127.0.0.1:{port}"));
        let options = format!(
            "--data-dir=etcd --unsafe-no-fsync --listen-client-urls={store} --advertise-client-urls={store} \
             --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --initial-cluster=default={peer}"
        );
        server.spawn(helm, "HOLDFAST_TEST_ETCD", &options)?;
        let issuer = server.issuer();
        // No controller creates the service account that a pod needs, or removes the finalizer of a volume claim.
        let options = format!(
            "--etcd-servers={store} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={api} \
             --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16 \
             --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv \
             --authorization-mode=RBAC --service-account-issuer={issuer} --service-account-key-file=api.crt \
             --service-account-signing-key-file=api.key \
             --disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection"
        );
        server.spawn(helm, "HOLDFAST_TEST_KUBE_APISERVER", &options)?;
        let log = || fs::read_to_string(helm.path("api.log")).unwrap_or_default();
        server.wait_until_ready(helm).with_context(log)?;
        Ok(server)
    }

    /// Returns the issuer of its tokens. As in real clusters, discovery names the keys at another host: the server's address.
    pub(crate) fn issuer(&self) -> String {
        format!("https://localhost:{}", self.ports[0].number())
    }

    fn spawn(&mut self, helm: &Helm, variable: &str, options: &str) -> Result<()> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(helm.path("api.log"))?;
        let mut command = Command::new(tool(variable).with_context(|| format!("{variable} is not set"))?);
        command
            .env_clear()
            .args(options.split(' '))
            .current_dir(helm.path(""));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.processes.push(command.spawn()?);
        Ok(())
    }

    fn wait_until_ready(&mut self, helm: &Helm) -> Result<()> {
        wait_for("the API server", START_LIMIT, || {
            for process in &mut self.processes {
                ensure!(process.try_wait()?.is_none(), "etcd or the API server ended");
            }
            if TcpStream::connect(self.ports[0].address()).is_err() {
                return Ok(None);
            }
            Ok(helm
                .run("kubectl get --raw /readyz && kubectl get namespace default")
                .ok()
                .map(drop))
        })
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().rev() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
