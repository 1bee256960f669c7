//! The command line against a server that lacks a path, which a proxy in front of the control port stands in for.

use anyhow::Result;
use harness::{Connection, Reply, Server, Shell, Stub};

#[test]
fn a_missing_path_is_not_taken_for_a_missing_or_empty_result() -> Result<()> {
    let server = Server::dev()?;
    Shell::of(&server).done("queue create orders")?;

    let control = server.control_address();
    let proxy = Stub::start(move |request| {
        if !request.path().starts_with("/api/v1/") {
            return request.forward(control);
        }
        let reply = Connection::open(control)?.request("GET", "/api/v1/nothing", &[], b"")?;
        Ok(Reply::new(reply.status, reply.body).with_header("connection", "close"))
    })?;

    for verb in ["status", "find orders", "partition list", "restore --resume"] {
        let line = format!("{verb} --control-endpoint {}", proxy.url());
        Shell::of(&server).fails(&line, 5, "the server does not support this command")?;
    }
    Ok(())
}
