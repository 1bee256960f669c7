//! The command line and the Rust library with a role and no key: they get sessions, renew them, and keep a token of AWS to themselves.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Background, Scratch, Server, holdfast, run_to_end, wait_for};
use holdfast_worker::{Client, Credentials, NewJob, WebIdentity};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::{Value, json};

use crate::fixtures::issuer::{
    ACCOUNT, Deployment, ISSUER, QUEUE, ROLE, ROLE_ARN, SUBJECT, Settings, TestIssuer, changed, create_role,
    delete_role, deployment, element, form, furnish, now_seconds, post_form, wait_for_keys,
};

const OPENED: &str = "opened a role session";

/// A pod: a token in a file, and nothing in its environment but what a test sets.
struct Pod {
    home: Scratch,
    variables: Vec<(&'static str, String)>,
}

impl Pod {
    /// Returns one with the `HOLDFAST_` names of the role.
    fn new(server: &Server, token: &str) -> Result<Self> {
        let mut pod = Self::without_role(server, token)?;
        pod.set("HOLDFAST_ROLE_ARN", ROLE_ARN);
        pod.set("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", pod.token_file().display());
        Ok(pod)
    }

    /// Returns one with the names of AWS, and no endpoint for STS.
    fn as_on_aws(server: &Server, token: &str) -> Result<Self> {
        let mut pod = Self::without_role(server, token)?;
        pod.set("AWS_ROLE_ARN", ROLE_ARN);
        pod.set("AWS_WEB_IDENTITY_TOKEN_FILE", pod.token_file().display());
        Ok(pod)
    }

    fn without_role(server: &Server, token: &str) -> Result<Self> {
        let pod = Self {
            home: Scratch::new("pod")?,
            variables: vec![("HOLDFAST_ENDPOINT", server.sqs_url())],
        };
        // As an editor on Windows saves it.
        fs::write(pod.token_file(), format!("\u{feff}{token}\r\n"))?;
        Ok(pod)
    }

    fn set(&mut self, name: &'static str, value: impl ToString) {
        self.variables.push((name, value.to_string()));
    }

    fn token_file(&self) -> PathBuf {
        self.home.path().join("token")
    }

    /// Returns a command of `holdfast`, of one of its other names, or of the example worker.
    fn command(&self, line: &str) -> Result<Command> {
        let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let mut command = match name {
            "export-worker" => Command::new(env!("CARGO_BIN_EXE_export-worker")),
            _ => holdfast()?,
        };
        let home = self.home.path();
        command
            .arg0(name)
            .args(arguments.split_whitespace())
            .current_dir(home);
        command.env_clear().env("HOME", home).env("PATH", "/usr/bin:/bin");
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        Ok(command)
    }

    /// Runs a command that must end with this code, and returns all that it printed.
    fn run(&self, line: &str, code: i32) -> Result<String> {
        let output = run_to_end(&mut self.command(line)?, LIMIT)?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.code() == Some(code),
            "{line}: {}: {text}",
            output.status
        );
        Ok(text)
    }

    fn says(&self, line: &str, code: i32, parts: &[&str]) -> Result<()> {
        let text = self.run(line, code)?;
        ensure!(
            parts.iter().all(|part| text.contains(part)),
            "{line}: {parts:?}: {text}"
        );
        // That is how every token begins.
        ensure!(!text.contains("eyJ"), "{line} printed a token");
        Ok(())
    }

    fn start(&self, line: &str) -> Result<Background> {
        Background::start(&mut self.command(line)?)
    }
}

fn wait_until_it_says(process: &Background, text: &str, times: usize) -> Result<()> {
    let said = || Ok((process.output()?.matches(text).count() >= times).then_some(()));
    wait_for(text, LIMIT, said).context(process.output()?)
}

/// Ends all sessions of the role. The processes stand still meanwhile, so that none asks for the role while it is gone.
fn recreate_role(server: &Server, processes: &[&Background]) -> Result<()> {
    let pids: Vec<_> = processes
        .iter()
        .map(|running| Pid::from_child(&running.process))
        .collect();
    for pid in &pids {
        kill_process(*pid, Signal::STOP)?;
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(*pid), options)?;
    }
    delete_role(server, ROLE)?;
    create_role(server, ROLE, json!({}))?;
    Ok(pids.iter().try_for_each(|pid| kill_process(*pid, Signal::CONT))?)
}

/// Returns how often the log has a text. It first waits for the line of a further session, which does not count.
fn logged(server: &Server, token: &str, text: &str) -> Result<usize> {
    let count = |text: &str| String::from_utf8_lossy(&server.log()).matches(text).count();
    let name = format!("marker-{}", server.log().len());
    let marker = changed(form(ROLE_ARN, token), json!({ "RoleSessionName": name }));
    element(&post_form(server.sqs_address(), &marker)?, "SessionToken")?;
    wait_for("the log", LIMIT, || Ok((count(&name) > 0).then_some(())))?;
    let log = String::from_utf8_lossy(&server.log()).into_owned();
    Ok(log
        .lines()
        .filter(|line| line.contains(text) && !line.contains("marker-"))
        .count())
}

fn start() -> Result<(TestIssuer, Deployment, String)> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let token = issuer.token(SUBJECT);
    Ok((issuer, deployment, token))
}

#[test]
fn the_verbs_work_with_a_role_and_open_one_session_each() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let mut pod = Pod::new(server, &token)?;
    // The pod also calls AWS. None of this is for Holdfast.
    pod.set("AWS_ACCESS_KEY_ID", "ASIAFORAWS");
    pod.set("AWS_SECRET_ACCESS_KEY", "secret");
    pod.set("AWS_SESSION_TOKEN", "of/aws=");
    let lines = [
        ("holdfast queue create archive", ACCOUNT),
        ("holdfast send orders --body hello", ""),
        ("holdfast move orders archive", "1 message"),
        ("holdfast receive archive --delete", "hello"),
        (
            "holdfast jobs submit orders/first --kind any --payload 1",
            "first",
        ),
        ("holdfast topic create news", "news"),
        ("holdfast definitions export --via-sqs", "archive"),
        (
            "holdfast bench roundtrip --messages 50 --connections 8 --threads 2",
            "50",
        ),
        ("tmq status", "archive"),
    ];
    for (line, part) in lines {
        pod.says(line, 0, &[part])?;
    }
    assert_eq!(logged(server, &token, OPENED)?, lines.len());

    pod.set("HOLDFAST_ENDPOINT", server.control_url());
    pod.says("holdfast queue list", 0, &["archive"])
}

#[test]
fn the_names_of_aws_count_only_if_sts_is_this_server() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let other_sts = TcpListener::bind("127.0.0.1:0")?;
    other_sts.set_nonblocking(true)?;
    let mut pod = Pod::as_on_aws(server, &token)?;
    let identity = format!(
        "awslocal sts get-caller-identity --endpoint-url {}",
        server.sqs_url()
    );
    let is_ignored = |pod: &Pod| {
        pod.says("holdfast queue list", 6, &["AWS_ENDPOINT_URL_STS"])?;
        pod.says("export-worker", 1, &["access_denied"])?;
        pod.says(&identity, 255, &["InvalidClientTokenId"])
    };
    is_ignored(&pod)?;
    pod.set("AWS_ENDPOINT_URL", server.sqs_url());
    pod.set(
        "AWS_ENDPOINT_URL_STS",
        format!("http://{}", other_sts.local_addr()?),
    );
    is_ignored(&pod)?;
    assert_eq!(other_sts.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(logged(server, &token, OPENED)?, 0);

    pod.set("AWS_ENDPOINT_URL_STS", server.sqs_url());
    pod.set("AWS_ROLE_SESSION_NAME", "pod-7");
    pod.says("holdfast queue list", 0, &[QUEUE])?;
    pod.says(&identity, 0, &["assumed-role/worker/pod-7"])
}

#[test]
fn other_programs_get_the_role_from_a_profile_or_from_the_command_line() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let url = deployment.server().sqs_url();
    let mut pod = Pod::without_role(server, &token)?;
    let home = pod.home.path();
    let file = pod.token_file();
    fs::create_dir(home.join(".aws"))?;
    let profile = format!(
        "[profile queues]\nendpoint_url = {url}\nrole_arn = {ROLE_ARN}\nweb_identity_token_file = {}\n",
        file.display()
    );
    fs::write(home.join(".aws/config"), profile)?;
    pod.says(
        "awslocal sts get-caller-identity --profile queues",
        0,
        &["assumed-role/worker/holdfast-"],
    )?;

    pod.set("PATH", pod.home.path().display().to_string());
    let by_hand = format!(
        "awslocal sts assume-role-with-web-identity --endpoint-url {url} --role-arn {ROLE_ARN} \
         --role-session-name by-hand --web-identity-token {token}"
    );
    let session: Value = serde_json::from_str(&pod.run(&by_hand, 0)?)?;
    assert_eq!(session["SubjectFromWebIdentityToken"], SUBJECT);
    assert!(session["Credentials"]["SessionToken"].is_string());

    let mut pod = Pod::new(server, &token)?;
    pod.set("AWS_ACCESS_KEY_ID", "ASIAFORAWS");
    let printed: Value = serde_json::from_str(&pod.run("holdfast env --json", 0)?)?;
    let variables = &printed["variables"];
    assert_eq!(variables["AWS_ROLE_ARN"], ROLE_ARN);
    assert_eq!(variables["AWS_ENDPOINT_URL_STS"], url);
    assert_eq!(variables["AWS_WEB_IDENTITY_TOKEN_FILE"], json!(pod.token_file()));
    assert_eq!(variables["AWS_ACCESS_KEY_ID"], "");

    // `holdfast aws` hands over a session. This `aws` would not look at the role's variables.
    std::os::unix::fs::symlink(holdfast()?.get_program(), pod.home.path().join("aws"))?;
    pod.set("PATH", pod.home.path().display().to_string());
    pod.says(
        "holdfast aws -- sts get-caller-identity",
        0,
        &["assumed-role/worker/holdfast-"],
    )
}

#[test]
fn long_running_programs_go_on_with_a_new_session() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let mut pod = Pod::new(server, &token)?;
    pod.set("HOLDFAST_OUTBOX_DATABASE", "sqlite:shop.db");
    for line in [
        "holdfast queue create exports",
        "holdfast outbox init",
        "tmq create news",
    ] {
        pod.run(line, 0)?;
    }
    let database = rusqlite::Connection::open(pod.home.path().join("shop.db"))?;
    let outbox = pod.start("holdfast outbox run --interval 0.02")?;
    let worker = pod.start("holdfast jobs work orders --concurrency 4 -- true")?;
    let library = pod.start("export-worker")?;
    let tail = pod.start("tmq tail news")?;

    for round in 1..=2 {
        if round == 2 {
            recreate_role(server, &[&outbox, &worker, &library, &tail])?;
        }
        for queue in [QUEUE, "exports"] {
            let insert =
                "insert into holdfast_outbox (queue, job_id, kind, payload) values (?1, ?2, 'export', ?3)";
            database.execute(insert, [queue, &format!("job-{round}"), r#"{"report":"sales"}"#])?;
        }
        let seen = worker.wait_for(&format!("job-{round} attempt 1: succeeded"));
        seen.context(outbox.output()?)?;
        let waited = pod.run(&format!("holdfast jobs wait exports/job-{round}"), 0);
        waited.context(library.output()?)?;
        wait_until_it_says(&tail, "listening to news", round)?;
        pod.run(&format!("tmq pub news edition-{round}"), 0)?;
        tail.wait_for(&format!("edition-{round}"))?;
    }
    for output in [outbox.output()?, worker.output()?] {
        assert!(
            !output.contains("warning") && !output.contains("denied"),
            "{output}"
        );
    }

    delete_role(server, ROLE)?;
    for (mut process, code) in [(worker, 6), (library, 1), (tail, 6)] {
        let status = process.wait_for_exit()?;
        assert_eq!(status.code(), Some(code), "{}", process.output()?);
        process.wait_for("AccessDenied")?;
    }
    Ok(())
}

/// Returns a server, and a pod whose sessions there are due every few seconds.
fn with_brief_sessions(issuer: &TestIssuer) -> Result<(Settings, Server, Pod)> {
    // By the client's clock, the shortest session of a server that is so far behind ends within three seconds.
    const BEHIND_SECONDS: u64 = 897;
    let settings = Settings::new(&issuer.settings(ISSUER))?;
    let faults = settings.write(
        "faults.toml",
        &format!("wall_clock_millis = -{BEHIND_SECONDS}_000\n"),
    )?;
    let launch = settings.launch().argument("--dev");
    let server = Server::start(launch.variable("HOLDFAST_FAULTS", &faults.to_string_lossy()))?;
    furnish(&server)?;
    wait_for_keys(&server)?;
    let then = now_seconds() - BEHIND_SECONDS;
    let token = issuer.sign(&changed(
        issuer.claims(SUBJECT),
        json!({ "iat": then, "nbf": then }),
    ));
    let mut pod = Pod::new(&server, &token)?;
    pod.set(
        "HOLDFAST_ROLE_ARN",
        create_role(&server, "brief", json!({ "max_session_seconds": 900 }))?,
    );
    Ok((settings, server, pod))
}

#[test]
fn a_load_renews_its_session_before_the_end() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let (_settings, server, pod) = with_brief_sessions(&issuer)?;
    let token = fs::read_to_string(pod.token_file())?;
    let token = token.trim_start_matches('\u{feff}').trim();
    pod.run(
        "holdfast bench roundtrip --rate 20 --duration 3.5 --connections 8",
        0,
    )?;
    assert!(logged(&server, token, OPENED)? >= 2);
    Ok(())
}

#[test]
fn a_worker_waits_for_an_issuer_that_is_down() -> Result<()> {
    let issuer = TestIssuer::start()?;
    issuer.set_down(true);
    let settings = Settings::new(&issuer.settings(ISSUER))?;
    let server = Server::start(settings.launch())?;
    furnish(&server)?;
    let pod = Pod::new(&server, &issuer.token(SUBJECT))?;
    pod.says("holdfast queue list", 7, &["IDPCommunicationError"])?;

    let start = |queue: &str| pod.start(&format!("holdfast jobs work {queue} --until-empty -- true"));
    let url = format!("{}/{ACCOUNT}/{QUEUE}", server.sqs_url());
    let workers = [start("exports --create-queues")?, start(QUEUE)?, start(&url)?];
    let mut misspelt = start("oders")?;
    for worker in workers.iter().chain([&misspelt]) {
        worker.wait_for("IDPCommunicationError")?;
    }
    issuer.set_down(false);
    assert_eq!(
        misspelt.wait_for_exit()?.code(),
        Some(4),
        "{}",
        misspelt.output()?
    );
    workers
        .into_iter()
        .try_for_each(|worker| worker.finish().map(drop))
}

#[test]
fn a_busy_worker_reports_a_failed_renewal() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let (_settings, _server, pod) = with_brief_sessions(&issuer)?;
    // The job keeps the worker from claiming, so only its heartbeats need a session. It ends with the pod's folder.
    let home = pod.home.path();
    fs::write(
        home.join("job.sh"),
        "touch started; while [ -e job.sh ]; do sleep 0.1; done",
    )?;
    pod.run("holdfast jobs submit orders/first --kind any --payload 1", 0)?;
    let worker = pod.start("holdfast jobs work orders --lease 2s -- sh job.sh")?;
    wait_for("the job", LIMIT, || {
        Ok(home.join("started").exists().then_some(()))
    })
    .context(worker.output()?)?;
    fs::write(pod.token_file(), "")?;
    worker.wait_for("cannot renew the role session")?;
    worker.wait_for("token is empty").map(drop)
}

#[test]
fn a_refused_role_and_an_unusable_token_file_are_explained() -> Result<()> {
    let (issuer, deployment, token) = start()?;
    let server = deployment.server();
    let mut pod = Pod::new(server, &token)?;
    pod.set("HOLDFAST_OUTBOX_DATABASE", "sqlite:shop.db");
    pod.run("holdfast outbox init", 0)?;
    let claims = |changes| issuer.sign(&changed(issuer.claims(SUBJECT), changes));
    for (content, parts) in [
        (
            issuer.token("somebody else"),
            ["AccessDenied", "holdfast role list"],
        ),
        (
            claims(json!({ "aud": "sts.amazonaws.com" })),
            ["InvalidIdentityToken", "audience"],
        ),
        (
            claims(json!({ "exp": now_seconds() - 3_600 })),
            ["ExpiredToken", "new token"],
        ),
        (" \n".to_owned(), ["token is empty", ROLE_ARN]),
        ("x".repeat(20_001), ["limit of 20000 bytes", ROLE_ARN]),
    ] {
        fs::write(pod.token_file(), content)?;
        pod.says("holdfast send orders --body hello", 6, &parts)?;
        pod.says("holdfast bench send --messages 1", 6, &parts)?;
        pod.says("export-worker", 1, &parts)?;
    }

    fs::remove_file(pod.token_file())?;
    for line in [
        "holdfast jobs work orders -- true",
        "holdfast outbox run",
        "tmq status",
    ] {
        pod.says(line, 6, &["cannot read the token file", "/token: No such file"])?;
    }
    pod.set("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", &token);
    pod.says("holdfast queue list", 6, &["in place of the path"])?;
    pod.set("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", "");
    pod.says("holdfast queue list", 2, &["only one of HOLDFAST_ROLE_ARN and"])
}

#[test]
fn a_missing_permission_names_the_role_and_renews_nothing() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let mut pod = Pod::new(server, &token)?;
    pod.set(
        "HOLDFAST_ROLE_ARN",
        create_role(server, "reader", json!({ "scopes": ["recv:orders"] }))?,
    );
    pod.says("holdfast send orders --body hello", 6, &["holdfast role list"])?;
    pod.run("holdfast jobs submit orders/first --kind any --payload 1", 6)?;
    assert_eq!(logged(server, &token, OPENED)?, 2);
    Ok(())
}

#[test]
fn a_session_from_elsewhere_is_sent_with_its_token() -> Result<()> {
    let (_issuer, deployment, token) = start()?;
    let server = deployment.server();
    let mut pod = Pod::without_role(server, &token)?;
    let reply = post_form(server.sqs_address(), &form(ROLE_ARN, &token))?;
    pod.set("AWS_ACCESS_KEY_ID", element(&reply, "AccessKeyId")?);
    pod.set("AWS_SECRET_ACCESS_KEY", element(&reply, "SecretAccessKey")?);
    pod.says("holdfast queue list", 6, &["its own AWS_SESSION_TOKEN"])?;

    pod.set("AWS_SESSION_TOKEN", element(&reply, "SessionToken")?);
    pod.run("holdfast jobs submit orders/first --kind any --payload 1", 0)?;
    pod.says(
        "holdfast jobs work orders --until-empty -- true",
        0,
        &["first attempt 1: succeeded"],
    )?;
    pod.run("holdfast bench send --messages 5 --connections 1", 0)?;
    pod.says("tmq status", 0, &[QUEUE])
}

fn library(server: &Server, token_file: &Path) -> Result<Client> {
    let endpoint = server.sqs_url().parse().map_err(anyhow::Error::msg)?;
    let identity = WebIdentity::new(ROLE_ARN, token_file).with_session_name("library");
    Ok(Client::new(endpoint, Credentials::new(None, None))?.with_web_identity(identity))
}

#[tokio::test]
async fn the_library_renews_once_for_all_its_connections_with_the_token_of_the_moment() -> Result<()> {
    let (issuer, deployment, token) = start()?;
    let server = deployment.server();
    let client = library(server, &deployment.settings.write("token", &token)?)?;
    let submit = async |id: &str| {
        let job = NewJob::new("any", &1)?.id(id);
        anyhow::Ok(client.submit_job(QUEUE, &job).await?.is_new())
    };
    tokio::try_join!(submit("a"), submit("b"), submit("c"))?;

    // The former token cannot assume the new role.
    let subject = "system:serviceaccount:store:worker";
    delete_role(server, ROLE)?;
    create_role(server, ROLE, json!({ "subjects": [subject] }))?;
    let token = issuer.token(subject);
    deployment.settings.write("token", &token)?;
    assert_eq!(
        tokio::try_join!(submit("d"), submit("e"), submit("f"))?,
        (true, true, true)
    );
    assert_eq!(logged(server, &token, OPENED)?, 2);

    // Creating a queue takes a connection of its own, so the idle ones miss a session.
    for is_idle in [true, false] {
        delete_role(server, ROLE)?;
        create_role(server, ROLE, json!({ "subjects": [subject] }))?;
        if is_idle {
            client.create_queue("archive").await?;
        } else {
            assert!(submit("g").await?);
        }
    }

    delete_role(server, ROLE)?;
    let error = client.create_queue("more").await.unwrap_err();
    assert_eq!((error.code(), error.is_retryable()), ("AccessDenied", false));
    Ok(())
}
