//! The Python package: its wheels and its source, installed by pip and uv without a registry, and its pytest fixtures.

use std::fs;

use anyhow::{Result, ensure};
use harness::{packed_targets, repository};

use super::first_minute::first_minute;
use super::project::{Project, installed};

const README: &str = "clients/python/README.md";
const INSTALL: &str = "pip install --no-index --find-links target/packages holdfast-queue";

/// Returns a project with an active virtual environment, which borrows pip, pytest and boto3 from the tools.
fn project() -> Result<Project> {
    let tools = installed("HOLDFAST_TEST_PYTHON_PACKAGING")?;
    let backend = installed("HOLDFAST_TEST_PYTHON_BACKEND")?;
    let prelude = format!(
        r#"tools='{tools}'
        export PIP_NO_INDEX=1 PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_FIND_LINKS='{backend}/wheels'
        export UV_OFFLINE=1 UV_FIND_LINKS='{backend}/wheels' UV_PYTHON=~/venv/bin/python
        PATH=~/venv/bin:$PATH
        pip() {{ python3 -m pip "$@"; }}
        uv() {{ "$tools/bin/uv" "$@"; }}
        uvx() {{ "$tools/bin/uvx" "$@"; }}"#
    );
    let project = Project::new("wheel", &prelude)?;
    project.run(
        r#""$tools/bin/python" -m venv --without-pip ~/venv
        echo "$tools"/lib/*/site-packages > "$(echo ~/venv/lib/*/site-packages)/tools.pth""#,
    )?;
    Ok(project)
}

#[test]
fn the_wheel_runs_a_server_after_pip_and_through_uvx() -> Result<()> {
    let project = project()?;
    let home = &project.home;
    project.run(INSTALL)?;
    first_minute(home, || home.command(home.path().join("venv/bin/holdfast")))?;

    let arch = std::env::consts::ARCH;
    let wheel = project.run(&format!("echo $PWD/target/packages/*linux*_{arch}.whl"))?;
    let uvx = |arguments: &str| project.shell(&format!(r#"uvx {arguments} "$@""#));
    first_minute(home, || {
        let mut command = uvx(&format!("'{}'", wheel.trim()));
        command.arg("bash").env_remove("HOLDFAST_ENDPOINT");
        command
    })?;
    let version = project.run("holdfast --version")?;
    for arguments in [
        format!("--from '{}' holdfast-queue", wheel.trim()),
        "--no-index --find-links target/packages holdfast-queue".to_owned(),
    ] {
        assert_eq!(project.run(&format!("uvx {arguments} --version"))?, version);
    }
    assert_eq!(project.run("holdfast-queue no-such-verb || echo $?")?, "2\n");
    Ok(())
}

#[test]
fn every_file_is_fit_for_a_registry() -> Result<()> {
    let project = project()?;
    let checked = project.run(
        r#""$tools/bin/twine" --no-color check --strict target/packages/holdfast_queue-*
        for wheel in target/packages/*.whl; do python3 -m zipfile -l "$wheel"; done"#,
    )?;
    let binaries = packed_targets().len();
    for (text, count) in [
        ("PASSED", binaries + 2),
        ("licenses/LICENSE ", binaries + 1),
        ("licenses/THIRD-PARTY-LICENSES.txt ", binaries),
        (".data/scripts/holdfast ", binaries),
    ] {
        ensure!(checked.matches(text).count() == count, "{text}:\n{checked}");
    }
    let licence = |folder: &str| fs::read(repository().join(folder).join("LICENSE"));
    ensure!(
        licence("clients/python")? == licence(".")?,
        "the two licences differ"
    );
    Ok(())
}

#[test]
fn the_client_installs_from_git_and_from_source() -> Result<()> {
    let project = project()?;
    let printed = project.run(
        r#"mkdir -p clone/clients; cp -R "$REPOSITORY/clients/python" clone/clients
        git -C clone init -q; git -C clone add .; git -C clone -c user.name=test -c user.email=test@localhost commit -qm test
        found() { python3 -c 'import holdfast.testing; print(holdfast.Client.__name__, holdfast.__file__)'; }
        pip install "git+file://$PWD/clone#subdirectory=clients/python"; found
        holdfast-queue version 2>&1 || true
        uv build clone/clients/python --out-dir built
        uv pip install --reinstall built/*.tar.gz; found
        uv pip install --editable clone/clients/python; found"#,
    )?;
    for (text, count) in [
        ("site-packages/holdfast/__init__.py", 2),
        ("clone/clients/python/holdfast/__init__.py", 1),
        ("cannot find the holdfast program", 1),
    ] {
        ensure!(printed.matches(text).count() == count, "{text}:\n{printed}");
    }
    Ok(())
}

#[test]
fn the_pytest_fixtures_isolate_tests_on_one_server() -> Result<()> {
    let project = project()?;
    project.run(&format!(
        r#"{INSTALL}; cp "$REPOSITORY"/clients/python/tests/fixtures/*.py ."#
    ))?;
    for workers in [0, 2] {
        // By its path: the fixtures must find the server in an environment that is not activated.
        let pytest = format!("env PATH=/usr/bin:/bin ~/venv/bin/python -m pytest -q -n {workers}");
        assert_eq!(project.servers_of(&format!("{pytest} test_unrelated.py"))?, 0);
        assert_eq!(project.servers_of(&format!("{pytest} test_fixtures.py"))?, 1);
        project.kill_ends_the_server(&format!("{pytest} test_killed.py"))?;
    }
    Ok(())
}

#[test]
fn the_python_pages_work_as_written() -> Result<()> {
    let project = project()?;
    let read = |file: &str| fs::read_to_string(repository().join(file));
    let effects = "docs/guides/idempotency.md";
    ensure!(
        read(effects)?.contains(&read("clients/python/examples/worker.py")?),
        "the guide to idempotency should quote the example"
    );
    project.follow(README, &["Install", "Test your code"], &["1 passed"])?;
    project.follow_with_server(effects, &["Effects"], &["sales,42"])?;
    project.follow_with_server(
        "docs/clients.md",
        &["Point an SDK at the server", "Python"],
        &["received order 42", "received Ada signed up"],
    )?;
    project.follow("docs/testing.md", &["pytest"], &["2 passed"])
}

#[test]
fn the_task_programs_of_the_readme_work_as_written() -> Result<()> {
    let project = project()?;
    let page = fs::read_to_string(repository().join(README))?;
    let first = fs::read_to_string(repository().join("clients/python/examples/sums.py"))?;
    ensure!(
        page.contains(&first) && first.lines().count() <= 15,
        "the README should quote the short example"
    );
    project.run(INSTALL)?;
    let sections = [
        "Your first task",
        "Tasks",
        "Middleware and traces",
        "Enqueue in your transaction",
    ];
    let expected = [
        // The sum, on a line of its own.
        "\n5\n",
        "to ada: 168 primes",
        "to di: hello",
        "primes below 100: 25",
        r#""request_id": "r-42""#,
        "reported ZeroDivisionError in divide",
        "enqueued order-42",
    ];
    project.follow_with_server(README, &sections, &expected)
}

#[test]
fn the_guide_to_workflows_works_as_written() -> Result<()> {
    const GUIDE: &str = "docs/guides/workflows.md";
    let project = project()?;
    project.run(INSTALL)?;
    let expected = [
        "total: 600",
        "published 1500 bytes",
        "resize.1",
        "the order is cancelled",
        "ordered tea and milk",
        "2 passed",
    ];
    let sections = [
        "Fan-in: a Celery chord",
        "A complete workflow",
        "Compensation: a saga",
        "A cart: the first of several events",
        "Testing",
    ];
    project.follow_with_server(GUIDE, &sections, &expected)?;
    project.follow_with_server(
        "docs/guides/workflow-patterns.md",
        &["A race of parallel steps"],
        &["booked air"],
    )?;
    let first = fs::read_to_string(project.path("albums.py"))?;
    ensure!(first.lines().count() <= 20, "the first program should be short");
    Ok(())
}
