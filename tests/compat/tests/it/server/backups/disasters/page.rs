//! The commands of `docs/operations/disaster-recovery.md`, and those that replace a node in `docs/operations/cluster.md`, on three
//! nodes and on a single server. Both are encrypted, and have managed keys and a [`Workload`].
//!
//! Paths and addresses are replaced by those of the test, and the harness stands in for `systemctl`.

use std::env;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{SECRET, own_addresses};
use harness::{
    Connection, Launch, Scratch, Server, Signer, Sqs, eventually, holdfast, repository, run_to_end,
};
use serde_json::json;

use super::nodes::{destroy, send, take_all, wait_for_replication, wait_for_votes};
use super::workload::{CONFIDENTIAL, QUEUES, TOPIC, Workload, check_jobs, finish_workflow};
use crate::fixtures::documents::{script, section_of};
use crate::fixtures::jobs::Caller;

/// Longer than the page waits.
const COMMAND_LIMIT: Duration = Duration::from_secs(90);
const ADMIN_TOKEN: &str = "the-operator-token-of-the-disaster-tests";
const SETTINGS: &str = "\
HOLDFAST_SEAL_KEY=the-seal-key-of-the-tests-of-disasters
HOLDFAST_ENCRYPTION=seal
HOLDFAST_TOPICS_WEBHOOK_ALLOW=127.0.0.1";
const SEEDS: &str = "HOLDFAST_CLUSTER_SEEDS=10.0.1.11:7901,10.0.1.12:7901,10.0.1.13:7901";

struct Site {
    nodes: Vec<Server>,
    home: Scratch,
    /// What the page says, and what stands for it here.
    names: Vec<(String, String)>,
    page: String,
    /// The page without the sections that have run.
    rest: String,
}

impl Site {
    fn start(nodes: usize) -> Result<Self> {
        let home = Scratch::new("disasters")?;
        let mut names = vec![("/backups/prod".to_owned(), "backups".to_owned())];
        for network in ["10.0.1", "10.0.2"] {
            for (host, address) in (11..).zip(own_addresses()) {
                names.push((format!("{network}.{host}:"), address.replace(":7901", ":")));
            }
        }

        let recovery = fs::read_to_string(repository().join("docs/operations/disaster-recovery.md"))?;
        let cluster = fs::read_to_string(repository().join("docs/operations/cluster.md"))?;
        let replacement = section_of(&cluster, "Replacing a node").context("no such section")?;
        let page = format!("{recovery}\n## Replacing a node\n{replacement}");

        let mut site = Self {
            nodes: Vec::new(),
            home,
            names,
            rest: page.clone(),
            page,
        };
        for node in 0..nodes {
            let mut text = format!("{SETTINGS}\nHOLDFAST_ADMIN_TOKEN={ADMIN_TOKEN}\n");
            if nodes > 1 {
                let listen = format!("HOLDFAST_CLUSTER_LISTEN=10.0.1.{}:7901", 11 + node);
                text += &format!("{SEEDS}\n{listen}\nHOLDFAST_CLUSTER_SECRET={SECRET}\n");
            }
            fs::write(site.settings(node), site.localize(&text)?)?;
            site.nodes.push(Server::start_unready(site.launch(node)?)?);
        }
        site.wait_until_whole()?;
        Ok(site)
    }

    fn wait_until_whole(&mut self) -> Result<()> {
        match self.nodes.as_mut_slice() {
            [server] => server.wait_until_ready().with_context(|| server.log_tail()),
            nodes => wait_for_votes(nodes),
        }
    }

    /// Creates the account `shop` with the queue `orders` and a workload, and returns its key.
    fn furnish(&mut self) -> Result<(Signer, Workload)> {
        let account = "holdfast tenant show shop || holdfast tenant create shop --account 111122223333";
        eventually(|| self.shell(0, account))?;
        let created = eventually(|| self.shell(0, "holdfast key create --tenant shop"))?;
        let (id, key) = printed_key(&created)?;
        self.names
            .push(("HFAK3NYTARFPE453AQWQ".to_owned(), id.to_owned()));
        for queue in ["orders"].into_iter().chain(QUEUES) {
            eventually(|| self.sqs(&key).create_queue(queue, json!({})))?;
        }
        eventually(|| self.shell(0, &format!("holdfast topic create {TOPIC} --tenant shop")))?;
        let workload = Workload::start(&self.nodes[0], &key)?;
        Ok((key, workload))
    }

    fn settings(&self, node: usize) -> PathBuf {
        self.home.path().join(format!("{node}.env"))
    }

    fn launch(&self, node: usize) -> Result<Launch> {
        let text = fs::read_to_string(self.settings(node))?;
        let variables = text.lines().filter_map(|line| line.split_once('='));
        Ok(variables.fold(Launch::without_keys(), |launch, (name, value)| {
            launch.variable(name, value)
        }))
    }

    fn localize(&self, text: &str) -> Result<String> {
        let text = self
            .names
            .iter()
            .fold(text.to_owned(), |text, (name, own)| text.replace(name, own));
        let mut words = text.split([' ', '/', '=', ',']);
        ensure!(
            !words.any(|word| word.starts_with("10.0.")),
            "an address is not the test's: {text}"
        );
        Ok(text)
    }

    fn run(&mut self, node: usize, line: &str) -> Result<String> {
        let launch = self.launch(node)?;
        let server = &mut self.nodes[node];
        match line {
            "systemctl stop holdfast" => ensure!(!server.is_running()? || server.stop().is_ok()),
            "systemctl start holdfast" => {
                server.set_launch(launch);
                server.restart_unready()?;
                server.wait_until_it_listens()?;
            }
            _ => return self.shell(node, line),
        }
        Ok(String::new())
    }

    fn shell(&self, node: usize, line: &str) -> Result<String> {
        ensure!(!line.contains("systemctl"), "the harness does not know: {line}");
        let server = &self.nodes[node];
        let line = self
            .localize(&line.replace("http://10.0.1.11:4101", &server.control_url()))?
            .replace("/var/lib/holdfast", &server.data_dir().display().to_string())
            .replace(
                "/etc/holdfast/holdfast.env",
                &self.settings(node).display().to_string(),
            )
            .replace("http://127.0.0.1:4101", &server.control_url());
        let program = holdfast()?;
        let settings = fs::read_to_string(self.settings(node))?;
        let folder = Path::new(program.get_program()).parent().context("no folder")?;
        let mut bash = Command::new("bash");
        bash.env_clear()
            .env("PATH", format!("{}:{}", folder.display(), env::var("PATH")?))
            .env("HOME", self.home.path())
            .env("HOLDFAST_ENDPOINT", server.sqs_url())
            .envs(settings.lines().filter_map(|line| line.split_once('=')));
        let output = run_to_end(
            bash.args(["-ec", &line]).current_dir(self.home.path()),
            COMMAND_LIMIT,
        )?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.success(),
            "{line}\n{printed}\n{}",
            server.log_tail()
        );
        Ok(printed)
    }

    /// Runs the commands of a section on the nodes that its comments name, and waits for three voters.
    fn follow(&mut self, heading: &str) -> Result<String> {
        let section = section_of(&self.page, heading)
            .context("no such section")?
            .to_owned();
        self.rest = self.rest.replace(&section, "");
        let script = script(&section);
        let mut printed = String::new();
        ensure!(script.starts_with("# On "), "{heading} names no node");
        for (hosts, lines) in script.split("# On ").filter_map(|step| step.split_once('\n')) {
            for node in
                (0..3).filter(|node| hosts == "every node" || hosts.contains(&format!(".{}", 11 + node)))
            {
                for line in lines.lines() {
                    printed += &self.run(node, line).with_context(|| heading.to_owned())?;
                }
            }
        }
        wait_for_votes(&mut self.nodes)?;
        Ok(printed)
    }

    /// Runs the commands that a text shows behind a prompt on a single server, and waits until that is ready.
    fn type_in(&mut self, text: &str) -> Result<String> {
        let mut printed = String::new();
        for line in prompted(text) {
            printed += &self.run(0, line)?;
        }
        self.rest = self.rest.replace(text, "");
        self.wait_until_whole()?;
        Ok(printed)
    }

    /// Returns the text between a heading of any level and the next.
    fn text_below(&self, heading: &str) -> Result<String> {
        let (_, rest) = self
            .page
            .split_once(&format!("# {heading}\n"))
            .context("no such heading")?;
        Ok(rest.split("\n##").next().unwrap_or(rest).to_owned())
    }

    /// Takes the disks of some nodes, which then start again empty, as under an init system.
    fn lose(&mut self, nodes: Range<usize>) -> Result<()> {
        wait_for_replication(&self.nodes)?;
        self.nodes[nodes.clone()].iter_mut().try_for_each(destroy)?;
        nodes
            .into_iter()
            .try_for_each(|node| self.run(node, "systemctl start holdfast").map(drop))
    }

    fn sqs(&self, key: &Signer) -> Sqs {
        self.nodes[0].sqs().signing(key.clone())
    }

    /// Signs in to the console, and returns the value of the cookie.
    fn open_session(&self) -> Result<String> {
        let mut control = Connection::open(self.nodes[0].control_address())?;
        let body = json!({ "token": ADMIN_TOKEN }).to_string();
        let reply = control.request("POST", "/api/v1/session", &[], body.as_bytes())?;
        let cookie = reply
            .header("set-cookie")
            .and_then(|header| header.split(['=', ';']).nth(1));
        Ok(cookie.with_context(|| reply.text())?.to_owned())
    }

    fn check_session(&self, cookie: &str, expected: u16) -> Result<()> {
        self.nodes.iter().try_for_each(|node| {
            let cookie = format!("holdfast_{}={cookie}", node.control_address().port());
            let admin = node
                .admin()
                .anonymous()
                .retrying()
                .header("sec-fetch-site", "same-origin");
            let reply = admin.header("cookie", &cookie).send("GET /session", b"")?;
            ensure!(reply.status == expected, "{} {}", reply.status, reply.text());
            Ok(())
        })
    }

    /// Checks that neither the backups nor any data directory, even one that was moved aside, has a payload as plain text.
    fn check_encrypted(&self) -> Result<()> {
        let search = |text| format!("grep -rlF {text} /backups/prod /var/lib/holdfast* || true");
        for node in 0..self.nodes.len() {
            // Names stay plain, which shows that the search reaches the state.
            ensure!(self.shell(node, &search("orders"))?.contains("backups/"));
            let files = self.shell(node, &search(CONFIDENTIAL))?;
            ensure!(files.lines().all(|line| line.starts_with("grep:")), "{files}");
        }
        Ok(())
    }

    fn check_holds(&self, key: &Signer, expected: Range<usize>) -> Result<()> {
        let mut numbers = take_all(&mut self.sqs(key), "orders")?;
        numbers.sort_unstable();
        ensure!(numbers.iter().copied().eq(expected), "{numbers:?}");
        Ok(())
    }
}

fn prompted(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| line.strip_prefix("$ "))
}

/// Returns the id of a key that a command has printed, and the key.
fn printed_key(printed: &str) -> Result<(&str, Signer)> {
    let after = |label| {
        let word = printed
            .lines()
            .find_map(|line| line.strip_prefix(label)?.split_whitespace().next());
        word.context("no key was printed")
    };
    let id = after("access key")?;
    Ok((id, Signer::new(id, after("secret")?)))
}

#[test]
fn the_page_leads_a_cluster_through_every_disaster() -> Result<()> {
    let mut site = Site::start(3)?;
    let (key, workload) = site.furnish()?;
    send(&mut site.sqs(&key), "orders", 0..10)?;
    // The page assumes a directory that has backups.
    site.shell(
        0,
        "holdfast backup create http://127.0.0.1:4101 --to /backups/prod --unencrypted",
    )?;
    let session = site.open_session()?;

    site.nodes[2].kill()?;
    site.follow("Replacing a node")?;
    site.check_session(&session, 200)?;
    workload
        .check(&site.nodes[2], &key)
        .context("after a lost disk")?;
    send(&mut site.sqs(&key), "orders", 10..30)?;
    site.lose(1..3)?;
    site.follow("The majority is lost")?;
    site.check_session(&session, 401)?;
    site.check_holds(&key, 0..30)?;
    workload
        .check(&site.nodes[1], &key)
        .context("after a lost majority")?;
    let session = site.open_session()?;
    site.lose(0..3)?;
    site.wait_until_whole()?;
    site.follow("Every copy is lost")?;
    site.check_session(&session, 401)?;
    site.check_holds(&key, 0..30)?;
    workload
        .check(&site.nodes[2], &key)
        .context("after the loss of every copy")?;

    // The page's queue has messages. The same steps then bring back the queue with the jobs.
    send(&mut site.sqs(&key), "orders", 30..35)?;
    for queue in ["orders", "flows"] {
        let input = json!({ "QueueUrl": queue });
        site.sqs(&key).call("PurgeQueue", input.clone())?;
        site.names.push(("orders".to_owned(), queue.to_owned()));
        site.follow("A queue was purged by mistake")?;
        site.names.pop();
        wait_for_replication(&site.nodes)?;
        assert_eq!(
            site.sqs(&key).refused("DeleteQueue", input)?.status,
            403,
            "{queue}"
        );
    }
    let printed = site.follow("A key has leaked")?;
    wait_for_replication(&site.nodes)?;
    assert_eq!(site.sqs(&key).refused("ListQueues", json!({}))?.status, 403);
    site.follow("The addresses have changed")?;
    site.check_holds(&printed_key(&printed)?.1, 0..30)?;
    let (_, key) = printed_key(&site.shell(0, "holdfast key create --tenant shop")?)?;
    workload
        .check(&site.nodes[0], &key)
        .context("at the new addresses")?;
    finish_workflow(&Caller(&site.nodes[0], key))?;
    site.check_encrypted()?;
    assert_eq!(script(&site.rest), "", "a section has not run");
    Ok(())
}

#[test]
fn the_page_brings_back_a_single_server_and_an_account() -> Result<()> {
    let back_up = "holdfast backup create http://127.0.0.1:4101 --to /backups/prod --unencrypted --json";
    let mut site = Site::start(1)?;
    let (key, workload) = site.furnish()?;
    send(&mut site.sqs(&key), "orders", 0..30)?;
    let created = site.shell(0, &format!("{back_up} 2> /dev/null"))?;
    let created: serde_json::Value = serde_json::from_str(&created)?;
    let id = created["backup"]["id"].as_str().context("no id")?;

    // The init system starts the server on its new disk, and the timer backs that up.
    destroy(&mut site.nodes[0])?;
    site.run(0, "systemctl start holdfast")?;
    site.wait_until_whole()?;
    site.shell(0, back_up)?;
    let steps = site.text_below("Restoring a backup")?;
    let refusal = format!(
        "{:#}",
        site.type_in(&steps)
            .err()
            .context("the empty backup was restored")?
    );
    ensure!(refusal.contains(&format!("--backup {id}")), "{refusal}");
    site.names.push((
        "holdfast restore backups".to_owned(),
        format!("holdfast restore backups --backup {id}"),
    ));
    site.type_in(&steps)?;
    site.names.pop();
    workload
        .check(&site.nodes[0], &key)
        .context("after the restore")?;
    site.shell(0, back_up)?;
    site.check_holds(&key, 0..30)?;

    let steps = site.text_below("A trial restore")?;
    let mut trial = Server::start_prepared(site.launch(0)?, |new| {
        site.names
            .push(("/srv/trial".to_owned(), new.display().to_string()));
        site.type_in(&steps).map(drop)
    })?;
    trial.wait_until_ready().with_context(|| trial.log_tail())?;
    check_jobs(&Caller(&trial, key.clone()))?;
    let schedule = trial.rest().key(&key).get("/schedules/ticks/often")?;
    ensure!(schedule["paused"] == true, "{schedule}");
    trial.kill()?;

    site.shell(0, &format!("holdfast topic delete {TOPIC} --tenant shop --yes"))?;
    for queue in ["orders"].into_iter().chain(QUEUES) {
        site.shell(0, &format!("holdfast queue delete {queue} --tenant shop --yes"))?;
    }
    site.type_in(&site.text_below("Restoring one account")?)?;
    site.check_holds(&key, 0..30)?;
    workload
        .check(&site.nodes[0], &key)
        .context("after the restore of the account")?;
    finish_workflow(&Caller(&site.nodes[0], key))?;
    site.check_encrypted()?;
    assert_eq!(prompted(&site.rest).next(), None, "a command has not run");
    Ok(())
}
