//! The npm package: installed from its file and from a registry on loopback, its launcher, and its fixtures under three runners.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Result, ensure};
use harness::{Port, packages, repository};

use super::first_minute::{ProcessGroup, first_minute};
use super::project::{PLATFORM, Project, installed};

const README: &str = "clients/typescript/README.md";

/// A project whose npm knows only a registry of the test's own.
struct Npm {
    project: Project,
    _registry: (ProcessGroup, Port),
}

impl Npm {
    fn new() -> Result<Self> {
        let node = installed("HOLDFAST_TEST_NODE")?;
        let port = Port::reserve()?;
        let prelude = format!(
            "export npm_config_registry=http://{} npm_config_update_notifier=false npm_config_audit=false
            PATH=$(dirname '{node}'):$PATH",
            port.address()
        );
        let project = Project::new("npm", &prelude)?;
        fs::write(project.path("package.json"), "{}")?;
        // The SDK and the runners are found above the project, where npm leaves them alone.
        let modules = project.home.path().join("node_modules");
        fs::create_dir(&modules)?;
        for entry in fs::read_dir(installed("HOLDFAST_TEST_NODE_RUNNERS")?)? {
            let entry = entry?;
            symlink(entry.path(), modules.join(entry.file_name()))?;
        }
        let sdk = installed("HOLDFAST_TEST_NODE_MODULES")?;
        symlink(format!("{sdk}/@aws-sdk"), modules.join("@aws-sdk"))?;

        let mut serve = project.home.command(node);
        serve.arg(repository().join("tests/compat/clients/registry.mjs"));
        serve.arg(packages("npm")?).arg(port.number().to_string());
        let mut registry = ProcessGroup::start(&mut serve, project.path("registry.log"))?;
        registry.wait_until_ready(&port)?;
        Ok(Self {
            project,
            _registry: (registry, port),
        })
    }

    /// Unpacks the file where npm would, which saves seconds with a test build's binary.
    fn with_package() -> Result<Self> {
        let npm = Self::new()?;
        npm.project.run(&format!(
            "mkdir -p node_modules/.bin; tar -xf {}; mv package node_modules/holdfast-queue
            ln -s ../holdfast-queue/bin/holdfast.cjs node_modules/.bin/holdfast",
            file()
        ))?;
        Ok(npm)
    }

    /// Returns what npm has asked the registry for.
    fn requests(&self) -> Result<Vec<String>> {
        let log = fs::read_to_string(self.project.path("registry.log"))?;
        Ok(log
            .lines()
            .filter(|line| *line != "GET ready")
            .map(str::to_owned)
            .collect())
    }
}

fn file() -> String {
    format!("./target/packages/holdfast-queue-*-{PLATFORM}.tgz")
}

#[test]
fn the_file_runs_a_server_and_has_the_library() -> Result<()> {
    let npm = Npm::new()?;
    let project = &npm.project;
    let printed = project.run(&format!(
        r#"npm install --ignore-scripts {}
        npx --no holdfast serve --help
        node --input-type=module -e 'import {{ Client }} from "holdfast-queue"; import "holdfast-queue/testing"; console.log(Client.name)'"#,
        file()
    ))?;
    ensure!(
        printed.contains("--dev") && printed.ends_with("Client\n"),
        "{printed}"
    );
    first_minute(&project.home, || {
        project.home.command(project.path("node_modules/.bin/holdfast"))
    })?;
    assert_eq!(npm.requests()?, [""; 0]);
    Ok(())
}

#[test]
fn from_a_registry_only_this_platform_is_fetched() -> Result<()> {
    let npm = Npm::new()?;
    let project = &npm.project;
    let lacking = project.run(
        "npm install --omit=optional holdfast-queue; node_modules/.bin/holdfast version 2>&1 || echo $?",
    )?;
    ensure!(lacking.contains("--omit=optional)\n1\n"), "{lacking}");
    project.run("npm install --ignore-scripts; node_modules/.bin/holdfast-queue version")?;
    first_minute(&project.home, || {
        project.home.command(project.path("node_modules/.bin/holdfast"))
    })?;
    let version = env!("CARGO_PKG_VERSION");
    let mut fetched = npm.requests()?;
    fetched.retain(|request| request.ends_with(".tgz"));
    let expected =
        ["", &format!("-{PLATFORM}")].map(|end| format!("GET registry-holdfast-queue{end}-{version}.tgz"));
    assert_eq!(fetched, expected);
    Ok(())
}

#[test]
fn signals_and_exit_codes_pass_the_launcher() -> Result<()> {
    let npm = Npm::with_package()?;
    let printed = npm.project.run(
        r#"holdfast=node_modules/.bin/holdfast
        trap 'kill $(jobs -p) 2> /dev/null || true' EXIT
        stop_with() {
            signal=$1; shift
            "$@" serve --dev > /dev/null & server=$!
            $holdfast health --ready --wait 60s > /dev/null
            kill -$signal $server; code=0; wait $server || code=$?
            $holdfast health > /dev/null && echo "still serving"
            echo "$signal $code"
        }
        stop_with KILL $holdfast; stop_with TERM $holdfast; stop_with TERM node $holdfast
        $holdfast no-such-verb || echo $?; node $holdfast no-such-verb || echo $?"#,
    )?;
    assert_eq!(printed, "KILL 137\nTERM 0\nTERM 0\n2\n2\n");
    Ok(())
}

/// Writes three test files that begin with `imports`, and runs them with the option that shares a server.
fn run_fixtures(extension: &str, imports: &str, runner: &str) -> Result<Npm> {
    let npm = Npm::with_package()?;
    let project = &npm.project;
    project.run(r#"cp "$REPOSITORY"/clients/typescript/tests/fixtures/cases.cjs ."#)?;
    let write = |name: &str, code: &str| {
        fs::write(
            project.path(&format!("{name}.test.{extension}")),
            format!("{imports}\n{code}\n"),
        )
    };
    for name in ["first", "second"] {
        write(name, "cases.accounts(runner, testing.useHoldfast(runner));")?;
    }
    let config = r#"export default { test: { globalSetup: "holdfast-queue/testing/setup", testTimeout: 100000, hookTimeout: 100000 } };"#;
    fs::write(project.path("vitest.config.mjs"), config)?;
    project.kill_ends_the_server(runner)?;
    write("clock", "cases.clock(runner, testing);")?;
    assert_eq!(project.servers_of(runner)?, 1);
    Ok(npm)
}

fn imports_of(runner: &str) -> String {
    format!(
        r#"import * as runner from "{runner}"; import * as testing from "holdfast-queue/testing"; import cases from "./cases.cjs";"#
    )
}

#[test]
fn the_fixtures_work_under_node_test() -> Result<()> {
    let runner = "node --require holdfast-queue/testing/setup --test --test-concurrency=2";
    let npm = run_fixtures("mjs", &imports_of("node:test"), runner)?;
    assert_eq!(
        npm.project
            .servers_of("node --test first.test.mjs second.test.mjs")?,
        2
    );
    Ok(())
}

#[test]
fn the_fixtures_work_under_vitest() -> Result<()> {
    let runner = "node ~/node_modules/vitest/vitest.mjs run --maxWorkers=2";
    run_fixtures("mjs", &imports_of("vitest"), runner).map(drop)
}

#[test]
fn the_fixtures_work_under_jest_as_commonjs() -> Result<()> {
    let imports = r#"const runner = require("@jest/globals"), testing = require("holdfast-queue/testing"), cases = require("./cases.cjs");"#;
    let runner = "node ~/node_modules/jest/bin/jest.js --globalSetup holdfast-queue/testing/setup --maxWorkers=2 --testTimeout=100000";
    run_fixtures("js", imports, runner).map(drop)
}

#[test]
fn the_declarations_fit_the_three_runners() -> Result<()> {
    let npm = Npm::with_package()?;
    let tools = installed("HOLDFAST_TEST_NODE_MODULES")?;
    let check = format!(
        r#"cp "$REPOSITORY"/clients/typescript/tests/fixtures/types.mts .; cp types.mts types.cts
        '{tools}/.bin/tsc' --noEmit --strict --skipLibCheck --module nodenext --types node types.mts types.cts"#
    );
    npm.project.run(&check).map(drop)
}

#[test]
fn the_node_pages_work_as_written() -> Result<()> {
    let npm = Npm::new()?;
    let project = &npm.project;
    let read = |file: &str| fs::read_to_string(repository().join(file));
    let example = read("clients/typescript/examples/worker.mjs")?;
    ensure!(
        read(README)?.contains(&example),
        "the README should quote the example"
    );
    project.follow(README, &["Install", "Test your code"], &["pass 1"])?;
    project.follow_with_server(
        README,
        &["Run jobs", "Submit", "Middleware", "One effect"],
        &[
            "the sum is 5",
            "invoice is queued",
            "no invoice for acme: no_address",
            r#"{"job":"mail/welcome-7","attempt":1,"request":"r-42","outcome":"failed"}"#,
            "reported mail/welcome-7: no such mailbox",
            "the job was quarantined",
            "sales,42",
        ],
    )?;
    project.follow_with_server(
        "docs/clients.md",
        &["Point an SDK at the server", "Node.js"],
        &["received order 42", "received Ada signed up"],
    )?;
    let published = ["published 1500 bytes"];
    project.follow_with_server("docs/guides/workflow-patterns.md", &["In TypeScript"], &published)?;
    project.follow("docs/testing.md", &["node:test, Vitest and Jest"], &["pass 1"])?;
    assert_eq!(npm.requests()?, [""; 0]);
    Ok(())
}
