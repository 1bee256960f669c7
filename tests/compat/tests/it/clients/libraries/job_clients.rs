//! The Python and TypeScript clients against a real server that requires keys. Both run the same scenarios, through the worker in
//! their `tests` folder. The tests of the packages follow their READMEs.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{
    ACCESS_KEY_ID, Background, Launch, Rest, SECRET_ACCESS_KEY, Scratch, Server, Signer, in_parallel,
    installed, repository, run_script, wait_for,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::released;
use crate::fixtures::gateway::{Fault, Gateway, PAGES};

#[derive(Debug)]
struct Language {
    folder: &'static str,
    /// The variable that names the interpreter.
    interpreter: &'static str,
    worker: &'static str,
}

const LANGUAGES: [Language; 2] = [
    Language {
        folder: "clients/python",
        interpreter: "HOLDFAST_TEST_PYTHON",
        worker: "worker.py",
    },
    Language {
        folder: "clients/typescript",
        interpreter: "HOLDFAST_TEST_NODE",
        worker: "worker.mjs",
    },
];

struct Setup<'a> {
    /// The repository, or the files of a release.
    root: &'a Path,
    language: &'a Language,
    server: Server,
    gateway: Gateway,
    home: Scratch,
}

type Scenario = fn(&Setup<'_>) -> Result<()>;

fn in_both(scenario: Scenario) -> Result<()> {
    with_libraries(&repository(), scenario)
}

/// Runs a scenario with the libraries of the latest release too. The two runs take turns, because a short lease could lapse under
/// more load.
fn with_released_too(scenario: Scenario) -> Result<()> {
    with_libraries(released::unpack()?.path(), scenario)?;
    in_both(scenario)
}

/// Runs a scenario in both languages at once: most of its time is spent waiting for leases.
fn with_libraries(root: &Path, scenario: Scenario) -> Result<()> {
    let outcome = in_parallel(&LANGUAGES, |language| {
        let server = Server::start(Launch::with_keys())?;
        let queue = json!({ "QueueName": "exports" });
        Signer::configured().call(server.sqs_address(), "CreateQueue", &queue)?;
        let gateway = Gateway::start(&server)?;
        let home = Scratch::new("client")?;
        scenario(&Setup {
            root,
            language,
            server,
            gateway,
            home,
        })
    });
    outcome.with_context(|| root.display().to_string())
}

impl Setup<'_> {
    fn command(&self, settings: Value) -> Result<Command> {
        let folder = self.root.join(self.language.folder);
        let mut command = Command::new(installed(self.language.interpreter)?);
        command
            .arg(folder.join("tests").join(self.language.worker))
            .arg(settings.to_string())
            .current_dir(self.home.path())
            .env("PYTHONPATH", folder)
            .env("HOLDFAST_ENDPOINT", self.server.sqs_url())
            .env("HOLDFAST_ACCESS_KEY_ID", ACCESS_KEY_ID)
            .env("HOLDFAST_SECRET_ACCESS_KEY", SECRET_ACCESS_KEY);
        Ok(command)
    }

    fn start(&self, settings: Value) -> Result<Background> {
        Background::start(&mut self.command(settings)?)
    }

    fn start_behind_gateway(&self, settings: Value) -> Result<Background> {
        Background::start(
            self.command(settings)?
                .env("HOLDFAST_ENDPOINT", &self.gateway.url),
        )
    }

    fn rest(&self) -> Rest {
        self.server.rest().key(&Signer::configured())
    }

    fn submit(&self, id: &str, kind: &str, payload: Value) -> Result<Value> {
        let job = json!({ "kind": kind, "payload": payload });
        self.rest().put(&format!("/jobs/exports/{id}"), job)
    }

    fn job(&self, id: &str) -> Result<Value> {
        self.rest().get(&format!("/jobs/exports/{id}"))
    }

    fn wait_until(&self, id: &str, state: &str) -> Result<Value> {
        let reached = wait_for(state, LIMIT, || {
            Ok(Some(self.job(id)?).filter(|job| job["state"] == state))
        });
        reached.context(self.job(id)?)
    }

    fn claim(&self, wait_seconds: u32, lease_seconds: u32) -> Result<Value> {
        let claim = json!({ "wait_seconds": wait_seconds, "lease_seconds": lease_seconds });
        Ok(self.rest().post("/claims/exports", claim)?["jobs"][0].clone())
    }

    fn unblock(&self) -> Result<()> {
        Ok(fs::write(self.home.path().join("go"), "")?)
    }
}

#[test]
fn a_claim_that_arrives_after_its_lease_starts_no_handler() -> Result<()> {
    in_both(|setup| {
        setup.submit("a", "say", json!({}))?;
        setup.gateway.set(Fault::Delay);
        let worker = setup.start_behind_gateway(json!({ "lease": 3 }))?;
        wait_for("the claim", LIMIT, || {
            Ok((setup.job("a")?["attempt"] == 1).then_some(()))
        })?;
        ensure!(setup.claim(20, 600)?["id"] == "a");
        setup.gateway.set(Fault::None);
        setup.submit("b", "say", json!({}))?;
        setup.wait_until("b", "succeeded")?;
        ensure!(!worker.output()?.contains("started a"));
        Ok(())
    })
}

#[test]
fn a_kill_between_effect_and_succeed_gives_one_effect() -> Result<()> {
    with_released_too(|setup| {
        setup.submit("a", "export", json!({ "die": true }))?;
        let mut first = setup.start(json!({ "lease": 3 }))?;
        ensure!(first.wait_for_exit()?.code().is_none(), "{}", first.output()?);
        assert_eq!(first.output()?, "run a\npublished a\n");
        let second = setup.start(json!({}))?;
        let job = setup.wait_until("a", "succeeded")?;
        ensure!(job["attempt"] == 2 && job["result"]["key"] == "a.csv", "{job}");
        assert_eq!(second.output()?, "");

        let twice = setup.start(json!({ "twice": true }))?.finish()?;
        assert_eq!(twice, "run test-1\npublished test-1\nunguarded\nunguarded\n");
        Ok(())
    })
}

#[test]
fn a_blocking_handler_keeps_its_lease_and_that_of_the_next_job() -> Result<()> {
    in_both(|setup| {
        setup.submit("a", "export", json!({ "block": true }))?;
        let worker = setup.start(json!({ "lease": 3 }))?;
        worker.wait_for("run a")?;
        setup.submit("b", "export", json!({ "block": true }))?;
        let began = Instant::now();
        wait_for("more than a lease to pass", LIMIT, || {
            let job = setup.job("a")?;
            ensure!(job["state"] == "running", "{job}");
            Ok((began.elapsed() > Duration::from_secs(4)).then_some(()))
        })?;
        setup.unblock()?;
        for id in ["a", "b"] {
            let job = setup.wait_until(id, "succeeded")?;
            ensure!(
                job["result"]["size"] == 3 && !job.to_string().contains("lease_expired"),
                "{job}"
            );
        }
        Ok(())
    })
}

#[test]
fn a_worker_that_lost_its_lease_does_not_publish() -> Result<()> {
    in_both(|setup| {
        setup.submit("a", "export", json!({ "block": true }))?;
        // No heartbeat is due during the test: only the check before publishing can notice.
        let worker = setup.start(json!({ "lease": 600 }))?;
        worker.wait_for("run a")?;
        setup
            .rest()
            .post("/jobs/exports/a/cancel", json!({ "force": true }))?;
        setup.unblock()?;
        worker.wait_for("exports/a stopped: lease_lost")?;
        ensure!(!setup.home.path().join("a.csv").exists());
        Ok(())
    })
}

#[test]
fn a_cancellation_or_an_unrenewed_lease_stops_the_handler() -> Result<()> {
    in_both(|setup| {
        let worker = setup.start_behind_gateway(json!({ "lease": 3 }))?;
        for id in ["a", "b"] {
            setup.submit(id, "wait", Value::Null)?;
            worker.wait_for(&format!("waiting {id} after nothing"))?;
        }
        setup.rest().post("/jobs/exports/a/cancel", json!({}))?;
        worker.wait_for("stopped a: cancelled")?;
        setup.wait_until("a", "cancelled")?;
        setup.gateway.set(Fault::Unavailable);
        worker.wait_for("stopped b: lease_lost")?;
        setup.gateway.set(Fault::None);
        worker.wait_for("waiting b after halfway")
    })
}

#[test]
fn errors_are_classified_and_their_text_is_not_logged() -> Result<()> {
    with_released_too(|setup| {
        let worker = setup.start(json!({}))?;
        for (id, kind, state, says) in [
            (
                "permanent",
                "throw",
                "quarantined",
                r#""code":"bad_report","message":"SECRET""#,
            ),
            ("transient", "throw", "waiting", "TypeError"),
            ("later", "throw", "waiting", r#""seconds":600"#),
            ("snooze", "throw", "waiting", "snoozed"),
            ("nonsense", "throw", "quarantined", "invalid_payload"),
            ("new", "import", "waiting", "unsupported"),
        ] {
            setup.submit(id, kind, id.into())?;
            let job = setup.wait_until(id, state)?.to_string();
            ensure!(job.contains(says), "{job}");
        }
        let job = json!({ "kind": "export", "payload_version": 2 });
        setup.rest().put("/jobs/exports/v2", job)?;
        assert_eq!(
            setup.wait_until("v2", "waiting")?["error"]["class"],
            "unsupported"
        );
        let output = worker.output()?;
        ensure!(
            output.contains("bad_report") && !output.contains("SECRET"),
            "{output}"
        );
        Ok(())
    })
}

#[test]
fn a_stopping_worker_finishes_what_it_can_and_gives_back_the_rest() -> Result<()> {
    with_released_too(|setup| {
        let worker = setup.start(json!({ "stop": 3 }))?;
        setup.submit("long", "wait", Value::Null)?;
        worker.wait_for("waiting long")?;
        setup.submit("short", "export", json!({ "block": true }))?;
        worker.wait_for("run short")?;
        worker.signal(Signal::TERM)?;
        setup.unblock()?;
        worker.finish()?;
        assert_eq!(setup.job("short")?["state"], "succeeded");
        let job = setup.claim(5, 30)?;
        ensure!(
            job["id"] == "long" && job["attempt"] == 1 && job["crashes"] == 0,
            "{job}"
        );
        Ok(())
    })
}

#[test]
fn a_job_that_crashed_twice_runs_alone() -> Result<()> {
    in_both(|setup| {
        setup.submit("suspect", "wait", Value::Null)?;
        for _ in 0..2 {
            assert_eq!(setup.claim(20, 1)?["id"], "suspect");
        }
        let worker = setup.start(json!({}))?;
        worker.wait_for("waiting suspect")?;
        setup.submit("other", "export", json!({}))?;
        assert_eq!(
            setup.claim(0, 30)?["id"],
            "other",
            "the worker should not be claiming"
        );
        Ok(())
    })
}

#[test]
fn a_kind_that_mostly_fails_slows_no_other_kind() -> Result<()> {
    in_both(|setup| {
        for number in 0..20 {
            setup.submit(&format!("failing-{number}"), "throw", "later".into())?;
        }
        setup.submit("long", "wait", Value::Null)?;
        setup.submit("other", "export", json!({}))?;
        let worker = setup.start(json!({}))?;
        worker.wait_for("waiting long")?;
        setup.wait_until("other", "succeeded")?;
        worker.wait_for("circuit breaker opened")
    })
}

#[test]
fn a_503_is_retried_with_the_same_id_and_a_refusal_is_not() -> Result<()> {
    with_released_too(|setup| {
        setup.gateway.set(Fault::LoseAnswer);
        let sender = setup.start_behind_gateway(json!({ "submit": "a" }))?;
        setup.gateway.wait_for_failures(2)?;
        setup.gateway.set(Fault::None);
        assert_eq!(sender.finish()?, "queued\n");
        // This would be a conflict unless the client had sent compact JSON too.
        let job = setup.submit("a", "export", json!({ "city": "Zürich", "n": [1, 2] }))?;
        ensure!(job["repetitions"].as_u64() >= Some(3), "{job}");

        assert_eq!(
            setup.start(json!({ "submit": "a", "basic": true }))?.finish()?,
            "queued\n"
        );
        assert_eq!(
            setup.start(json!({ "submit": "not: an id" }))?.finish()?,
            "invalid\n"
        );
        let mut stranger = Background::start(
            setup
                .command(json!({}))?
                .env("HOLDFAST_SECRET_ACCESS_KEY", "wrong"),
        )?;
        ensure!(!stranger.wait_for_exit()?.success());
        stranger.wait_for("access_denied")
    })
}

#[test]
fn a_proxys_page_is_an_outage_once_the_worker_has_been_served() -> Result<()> {
    in_both(|setup| {
        let gateway = &setup.gateway;
        gateway.set(PAGES[0]);
        let mut lost = setup.start_behind_gateway(json!({}))?;
        ensure!(!lost.wait_for_exit()?.success());
        lost.wait_for("use the URL of the SQS port")?;
        gateway.set(PAGES[3]);
        assert_eq!(
            setup.start_behind_gateway(json!({ "submit": "a" }))?.finish()?,
            "http_200\n"
        );

        gateway.set(Fault::None);
        let worker = setup.start_behind_gateway(json!({}))?;
        setup.submit("a", "export", json!({ "block": true }))?;
        worker.wait_for("run a")?;
        // From here on, both claims and the heartbeat before publishing meet the pages.
        gateway.set(PAGES[0]);
        setup.unblock()?;
        for page in PAGES {
            gateway.set(page);
            gateway.wait_for_failures(2)?;
        }
        gateway.set(Fault::None);
        assert_eq!(setup.wait_until("a", "succeeded")?["attempt"], 1);
        worker.wait_for("check the proxy")?;
        setup.submit("b", "say", json!(0))?;
        worker.wait_for("started b")
    })
}

#[test]
fn proxy_variables_count_only_in_python_and_only_on_request() -> Result<()> {
    in_both(|setup| {
        let submit = |env_proxy: bool, bypass: &str| {
            let mut command = setup.command(json!({ "submit": "a", "env_proxy": env_proxy }))?;
            command
                .env("http_proxy", &setup.gateway.url)
                .env("no_proxy", bypass);
            Background::start(command.env_remove("NODE_USE_ENV_PROXY"))?.finish()
        };
        setup.gateway.set(Fault::Page(407, ""));
        assert_eq!(submit(false, "")?, "queued\n");
        if setup.language.worker == "worker.py" {
            assert_eq!(submit(true, "")?, "http_407\n");
            assert_eq!(submit(true, "example.com,127.0.0.1")?, "queued\n");
            setup.gateway.set(Fault::None);
            assert_eq!(submit(true, "")?, "queued\n");
        }
        Ok(())
    })
}

#[test]
fn the_typescript_declarations_type_check() -> Result<()> {
    let check = r#""$HOLDFAST_TEST_NODE_MODULES/.bin/tsc" --ignoreConfig --noEmit --strict --skipDefaultLibCheck --module nodenext tests/types.mts"#;
    run_script(&repository().join("clients/typescript"), check, &[]).map(drop)
}
