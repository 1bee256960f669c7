//! The Python library with real Django and PostgreSQL, and the project in `examples/django`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};

use anyhow::Result;
use harness::{Postgres, Scratch, repository, run_script, wait_for};

use crate::fixtures::documents::follow_guide;

/// Longer than a script may run.
const LIMIT: Duration = Duration::from_secs(300);

fn exports(postgres: &Postgres) -> String {
    format!(
        "export PGHOST='{}' PGUSER=postgres PGDATABASE=postgres PYTHONPATH='{}'",
        postgres.socket_directory().display(),
        repository().join("clients/python").display(),
    )
}

/// Runs `test_django.py` with the interpreter that a variable names, and restarts PostgreSQL when the suite asks for it.
fn pytest(python: &str) -> Result<()> {
    let mut postgres = Postgres::start()?;
    let scratch = Scratch::new("django")?;
    let request = scratch.path().join("restart");
    let script = format!(
        "{}\n\"${python}\" -m pytest -q -p no:cacheprovider --tb=short tests/jobs/test_django.py",
        exports(&postgres)
    );
    let variables = [("RESTART_REQUEST", request.display().to_string())];
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let restarts = scope.spawn(|| {
            wait_for("the suite to end", LIMIT, || {
                if request.exists() {
                    postgres.restart(&[])?;
                    fs::remove_file(&request)?;
                }
                Ok(has_ended.load(Ordering::Relaxed).then_some(()))
            })
        });
        let suite = run_script(&repository().join("clients/python"), &script, &variables);
        has_ended.store(true, Ordering::Relaxed);
        restarts.join().expect("restarting does not panic")?;
        suite.map(drop)
    })
}

#[test]
fn tasks_and_the_outbox_work_with_django_6() -> Result<()> {
    pytest("HOLDFAST_TEST_PYTHON_DJANGO")
}

#[test]
fn tasks_and_the_outbox_work_with_django_5_and_the_backport_of_tasks() -> Result<()> {
    pytest("HOLDFAST_TEST_PYTHON_JOBS")
}

#[test]
fn the_example_works_as_written() -> Result<()> {
    let postgres = Postgres::start()?;
    let prelude = r#"PATH=${HOLDFAST_TEST_PYTHON_DJANGO%/*}:$PATH
        holdfast-worker() { exec python3 -m holdfast._command; }
        cp -R clients/../examples/django/. ."#;
    let prelude = format!("{}\n{prelude}", exports(&postgres));
    let order = r#""is_confirmed": true, "is_packed": true, "invoice": "36 EUR""#;
    follow_guide("examples/django/README.md", &prelude, &[order])
}
