//! The command line behind mapped ports: it talks to no server but the one that was named.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use harness::{Direction, Launch, Port, Relay, Scratch, Server, Shell, TOKEN};

/// A port that leads to a server, as one of a container does.
struct MappedPort {
    relay: Relay,
    address: String,
    url: String,
    traffic: Arc<Mutex<Traffic>>,
}

#[derive(Default)]
struct Traffic {
    /// All that clients sent.
    sent: String,
    /// Texts in answers, each with what takes its place.
    replaced: Vec<[String; 2]>,
}

impl Traffic {
    fn pass(&mut self, direction: Direction, bytes: &mut Vec<u8>) {
        if direction == Direction::ToServer {
            self.sent.push_str(&String::from_utf8_lossy(bytes));
        } else {
            for [old, new] in &self.replaced {
                *bytes = String::from_utf8_lossy(bytes).replace(old, new).into_bytes();
            }
        }
    }
}

impl MappedPort {
    fn new() -> Result<Self> {
        let traffic = Arc::<Mutex<Traffic>>::default();
        let shared = traffic.clone();
        let relay = Relay::filtering(&[], move |direction| {
            let traffic = shared.clone();
            move |bytes: &mut Vec<u8>| {
                traffic.lock().expect("no holder panics").pass(direction, bytes);
                Ok(())
            }
        })?;
        Ok(Self {
            address: relay.address().to_string(),
            url: relay.url(),
            relay,
            traffic,
        })
    }

    /// Leads to these servers in turn. Answers get texts of the same length replaced, so that a server reports the addresses that it
    /// would have in a container.
    fn open(&self, servers: &[SocketAddr], replaced: &[[&str; 2]]) {
        let replaced = replaced.iter().map(|pair| pair.map(str::to_owned)).collect();
        self.traffic.lock().expect("no holder panics").replaced = replaced;
        self.relay.set_targets(servers);
    }

    fn got_only_health_checks(&self) -> bool {
        let sent = &self.traffic.lock().expect("no holder panics").sent;
        let mut requests = sent.lines().filter(|line| line.ends_with("HTTP/1.1"));
        requests.all(|line| line == "GET /health HTTP/1.1") && !sent.contains("authorization")
    }
}

fn addresses(ports: &[MappedPort; 2]) -> [SocketAddr; 2] {
    ports.each_ref().map(|port| port.relay.address())
}

/// Returns both ports of a server, which reports the addresses `reported` as its own, or else these.
fn ports(server: &Server, reported: Option<[SocketAddr; 2]>) -> Result<[MappedPort; 2]> {
    let ports = [MappedPort::new()?, MappedPort::new()?];
    let bound = [server.sqs_address(), server.control_address()];
    let [sqs, control] = bound.map(|address| address.to_string());
    let [as_sqs, as_control] = reported
        .unwrap_or(addresses(&ports))
        .map(|address| address.to_string());
    for (port, address) in ports.iter().zip(bound) {
        port.open(&[address], &[[&sqs, &as_sqs], [&control, &as_control]]);
    }
    Ok(ports)
}

fn shell(endpoint: &str) -> Shell {
    Shell::at(endpoint).token(TOKEN)
}

/// Starts a server whose queue `q` has one message.
fn server_with(body: &str) -> Result<Server> {
    let server = Server::dev()?;
    Shell::of(&server).done(&["send", "q", body, "--create"])?;
    Ok(server)
}

#[test]
fn no_call_and_no_token_reaches_another_server_at_the_reported_ports() -> Result<()> {
    let mine = server_with("mine")?;
    let other = server_with("other")?;
    let home = Scratch::new("home")?;
    let backup = format!(
        "backup create --unencrypted --to {}/backups",
        home.path().display()
    );
    let others = ports(&other, None)?;
    let [sqs, control] = ports(&mine, Some(addresses(&others)))?;
    let all = [
        (&control, "queue purge q --yes"),
        (&sqs, "peek q --reveal"),
        (&control, "send q x"),
        (&control, "env"),
        (&control, "topic list"),
        (&control, "jobs work q -- true"),
        (&control, "doctor"),
        (&sqs, "status"),
        (&sqs, "queue purge q --yes --tenant 000000000000"),
        (&sqs, "check disk"),
        (&sqs, &backup),
    ];
    for (port, line) in all {
        let (said, code) = shell(&port.url).run(line)?;
        ensure!(
            code != 0 && said.contains("mapped") && said.contains("--control-endpoint"),
            "{line}: {said}"
        );
    }
    // What needs only the named port works.
    for line in ["queue list", "queue show q"] {
        shell(&sqs.url).done(line)?;
    }
    let both = format!("peek q --reveal --control-endpoint {}", control.url);
    ensure!(shell(&sqs.url).done(&both)?.contains("mine"));
    ensure!(others.iter().all(MappedPort::got_only_health_checks));
    ensure!(Shell::of(&other).done("peek q --reveal")?.contains("other"));
    Ok(())
}

#[test]
fn a_server_without_an_id_is_rejected() -> Result<()> {
    let server = Server::dev()?;
    let sqs = MappedPort::new()?;
    sqs.open(&[server.sqs_address()], &[["process_id", "other_name"]]);
    shell(&sqs.url).fails("status", 5, "upgrade the server")
}

#[test]
fn the_control_port_is_named_by_flag_variable_or_context() -> Result<()> {
    let mine = server_with("mine")?;
    let other = server_with("other")?;
    let home = Scratch::new("home")?;
    // Nothing listens at the reported ports.
    let closed = [Port::reserve()?, Port::reserve()?];
    let [sqs, control] = ports(&mine, Some(closed.each_ref().map(Port::address)))?;
    let mut shell = shell(&sqs.url).variable("XDG_CONFIG_HOME", &home.path().to_string_lossy());
    shell.fails("status", 7, "mapped")?;
    shell.fails(
        &["status", "--control-endpoint", &sqs.url],
        2,
        "is not a control port",
    )?;
    let add = format!(
        "context add box --endpoint {} --control-endpoint {}",
        sqs.address, control.address
    );
    shell.done(&add)?;
    let peeks = |shell: &Shell, options: &[&str]| shell.done(&[&["peek", "q", "--reveal"], options].concat());
    ensure!(peeks(&shell, &["--context", "box"])?.contains("mine"));
    shell = shell.variable("HOLDFAST_CONTROL_ENDPOINT", &control.url);
    ensure!(
        peeks(&shell, &[])?.contains("mine") && peeks(&shell, &["--endpoint", &sqs.url])?.contains("mine")
    );
    // The variable and the context are left over from the first server.
    ensure!(peeks(&shell, &["--endpoint", &other.sqs_url()])?.contains("other"));
    shell = shell.variable("HOLDFAST_CONTROL_ENDPOINT", &other.control_url());
    // An operator's purge goes through the control port.
    shell.fails("queue purge q --yes --tenant 000000000000", 5, "may be left over")?;
    shell.endpoint.clear();
    // The current context names the server.
    ensure!(peeks(&shell, &[])?.contains("mine"));
    let only_control = format!("receive q --control-endpoint {}", other.control_url());
    ensure!(shell.done(&only_control)?.contains("other"));
    Ok(())
}

#[test]
fn instances_behind_a_balancer_need_no_second_address() -> Result<()> {
    let one = Server::dev()?;
    let other = Server::dev()?;
    let sqs = MappedPort::new()?;
    let control = MappedPort::new()?;
    let bound = [one.control_address(), other.control_address()];
    let texts = bound.map(|address| address.to_string());
    let reported = [[&*texts[0], &control.address], [&texts[1], &control.address]];
    // The two ports begin with different instances.
    sqs.open(&[other.sqs_address(), one.sqs_address()], &reported);
    control.open(&bound, &[]);
    shell(&sqs.url).done("status")?;
    shell(&other.sqs_url()).done(&["status", "--control-endpoint", &one.control_url()])?;
    Ok(())
}

#[test]
fn an_endpoint_needs_no_scheme() -> Result<()> {
    let server = server_with("mine")?;
    let address = format!("localhost:{}", server.sqs_address().port());
    ensure!(
        shell("").json(&["queue", "show", "q", "--endpoint", &address])?["url"]
            == format!("http://{address}/000000000000/q")
    );
    shell(&address).done("status")?;
    shell("").done(&["health", &address])?;
    Ok(())
}

#[test]
fn an_operator_gets_queue_urls_with_the_host_that_they_used() -> Result<()> {
    let launch = Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", TOKEN);
    let server = Server::start(launch.variable("HOLDFAST_BIND", "0.0.0.0"))?;
    let [sqs, control] = [server.sqs_address(), server.control_address()]
        .map(|address| format!("http://127.0.0.1:{}", address.port()));
    let mapped = MappedPort::new()?;
    mapped.open(&[([127, 0, 0, 1], server.sqs_address().port()).into()], &[]);
    for (endpoint, base) in [(&sqs, &sqs), (&control, &sqs), (&mapped.url, &mapped.url)] {
        let shell = shell(endpoint);
        let url = format!("{base}/200000000001/q");
        let printed = shell.done("queue create q --tenant 200000000001")?;
        ensure!(printed.lines().next() == Some(url.as_str()), "{printed}");
        ensure!(shell.json("queue list --tenant 200000000001")?["items"][0]["url"] == url);
    }
    Ok(())
}
