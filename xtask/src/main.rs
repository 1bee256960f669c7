//! The command line of `cargo xtask`.

use std::env;
use std::process::ExitCode;

use xtask::{
    advisories, bench, chaos, elasticmq, fixture, fuzz, package, screenshot, signatures, sim, stacks, test,
    tidy, upgrade, workflows,
};

const USAGE: &str = "\
usage: cargo xtask COMMAND

  test            format, tidy, lints and the first tier of tests; needs only Rust, a C compiler and git
  test --suite sim|server|clients|packages | --rest | --all
                  one of the other suites, all four, or everything; each installs its tools below target/.
                  A missing tool skips its tests, and with --strict fails the run
  test --rest --short
                  the suites without their long runs, as in .ci/run; also with --suite or --all
  test --changed [COMMIT]
                  the same checks, but only the tests that your changes since COMMIT or the upstream branch can reach
  test --only FILTER
                  build, and run the tests that a nextest filter selects, such as 'package(journal) & test(repair)'
  test --test NAME [--only FILTER]
                  the same for the integration tests of one package, such as queue-core or compat; it builds no other tests
  test --rest --partition K/N
                  part K of N of the suites, of one suite or of a filter; the parts add up to the whole
  tidy            the rules of style and structure that a program can check
  bench [--quick|--full] [--only WORD]
                  figures of a `dist` build beside their floors and aims, as Markdown
  chaos [--redis | --partitions | --sentinel] [--valkey] [--secure] [--minutes 5] [--seed 1] [--clients 8] [--rate 100] [--only WORD] [--binary FILE]
                  three real nodes are killed, suspended, cut off, slowed down, filled up, damaged and cloned while clients work;
                  with --secure, they encrypt messages and use TLS;
                  with --redis, three instances over a Redis that stalls, fails over and loses data;
                  with --partitions (a Redis Cluster) or --sentinel, in three zones that split while accounts move and nodes are replaced
  fuzz [TARGET] [--seconds 30]    every fuzz target, or one
  sim [--seeds 200] [--from S] [--minutes M] | --seed S [--trace] | --find-bugs
                  whole nodes on a simulated network, disk and clock, one run a seed; a planted bug needs its seed
  workflows [--count 1000] [--from SEED] [--subject asyncio|threads|node|rust]
                  generated workflows with crashes, in each library, against a reference; needs Python and Node.js
  fixture COMMIT [--binary PATH]  records the stored data of a release in tests/releases
  upgrade COMMIT | --binary PATH  rolling upgrades from that release under traffic: of a Raft cluster, and over a Redis Cluster
  package [--target T]... [--binary FILE]... [--only KIND]... [--out DIR] [--check]
                  binaries for Linux and macOS, and from them every package, in target/packages; --binary packs a finished
                  binary instead, one for each --target, and --check runs the packages' tests on what was made
  package --tools installs what packing and its tests need, and prints the variables that lead to it
  screenshot [--all DIR] [--binary FILE]
                  docs/console.png, from a server with an hour of traffic; --all writes every screen into DIR instead,
                  light and dark, wide and narrow
  elasticmq [--binary FILE]       compares the preset with real ElasticMQ on the same files; needs Maven, Java and Python
  stacks [--binary FILE]          deploys, updates and destroys a stack with real cdklocal and one with serverless, against the
                                  full image's programs; needs Python and Node.js
  check-macos     lints xtask, the program and the first tier of tests for macOS
  advisories      checks Cargo.lock against the RustSec database; needs the network
  signatures [--count 1000000]    changed bits of signed requests, of which none may be accepted

test, bench and package take --install-system, without which nothing calls sudo or installs system packages.
";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    let done = match arguments.as_slice() {
        ["test", options @ ..] => test::run(options),
        ["tidy"] => tidy::run(),
        ["bench", options @ ..] => bench::run(options),
        ["chaos", options @ ..] => chaos::run(options),
        ["fuzz", options @ ..] => fuzz::run(options),
        ["fixture", options @ ..] => fixture::run(options),
        ["upgrade", options @ ..] => upgrade::run(options),
        ["package", options @ ..] => package::run(options),
        ["screenshot", options @ ..] => screenshot::run(options),
        ["elasticmq", options @ ..] => elasticmq::run(options),
        ["stacks", options @ ..] => stacks::run(options),
        ["advisories"] => advisories::run(),
        ["check-macos"] => package::check_macos(),
        ["signatures", options @ ..] => signatures::run(options),
        ["workflows", options @ ..] => workflows::run(options),
        ["sim", options @ ..] => sim::run(options),
        ["help" | "--help" | "-h"] => {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        [] | [..] => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };

    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
