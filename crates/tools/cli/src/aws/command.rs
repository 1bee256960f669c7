//! Runs one AWS CLI command: finds the action, builds the input, makes the call, and prints the result.

use std::env;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use aws_profile::Variables;
use client::{CallError, Endpoint, role_code};

use super::api::Api;
use super::arguments::{GLOBALS, Options};
use super::exit::{Exit, USAGE};
use super::operations::{ASSUME_ROLE, Operation, SERVICES, SNS, Service};
use super::pages::Range;
use super::printer::Printer;
use super::real_cli::RealCli;
use super::settings::Settings;
use super::shape::{Shape, kebab_case};
use super::{parameters, profile};
use crate::connection::access::trimmed;
use crate::display::output::{complain, print};
use crate::display::suggestion::suggestion;

/// Time for which a call is retried while the server is unreachable or throttling.
const RETRY_TIMEOUT: Duration = Duration::from_secs(2);

const ABOUT: &str = "\
This is Holdfast's AWS CLI. Its commands are sqs, sns, sts and configure; `aws sqs help` lists the subcommands of one.
For any other command, and for the subcommands of sns that it lacks, it runs the next `aws` in PATH, with the same endpoint.

Options: --endpoint-url URL, --region NAME, --profile NAME, --output json|text, --query JMESPATH, --no-paginate,
--cli-binary-format base64. The other global options of the AWS CLI are accepted, and change nothing.

The default endpoint is AWS_ENDPOINT_URL, or else this machine at the port of GATEWAY_LISTEN or EDGE_PORT, or else at 4566.
If nothing listens there, it is LOCALSTACK_HOST.
";

/// Runs an AWS CLI command line, and returns the exit code. The first of `arguments` is the program name.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let words: Result<Vec<_>, _> = arguments.into_iter().skip(1).map(OsString::into_string).collect();
    let words = words.map_err(|word| Exit::usage(format!("{} is not valid UTF-8", word.display())));
    match words.and_then(|words| perform(&words, &|name| trimmed(env::var(name).ok()))) {
        Ok(text) => print(text),
        Err(Exit { code, text }) => {
            if !text.is_empty() {
                complain(text);
            }
            ExitCode::from(code)
        }
    }
}

fn perform(given: &[String], variable: Variables<'_>) -> Result<String, Exit> {
    let (globals, words) = Options::take(given.to_vec(), &GLOBALS)?;
    if let Some(name) = foreign_command(&words)
        && let Some(real) = RealCli::find()
    {
        return Err(real.run(name, given, &globals, variable));
    }

    if globals.has("version") {
        return Ok(format!("aws-cli/1 holdfast/{}\n", env!("CARGO_PKG_VERSION")));
    }

    let wants_help = |rest: &[String]| rest == ["help"] || globals.has("help") && rest.is_empty();
    let (name, rest) = match words.split_first() {
        _ if wants_help(&words) => return Ok(format!("{USAGE}\n\n{ABOUT}")),
        Some((name, rest)) if name == "configure" => return profile::configure(rest, &globals, variable),
        Some(first) => first,
        None => return Err(Exit::usage("the following arguments are required: command")),
    };

    let service = SERVICES.into_iter().find(|service| service.name == name).ok_or_else(|| {
        Exit::usage(format!(
            "argument command: '{name}' is not available: this is Holdfast's AWS CLI, which has only sqs, sns and sts, \
             and PATH has no other `aws`. The image holdfast-localstack:4.14-full has the other services"
        ))
    })?;

    let (operation, rest) = match rest.split_first() {
        _ if wants_help(rest) => {
            return Ok(service
                .operations
                .iter()
                .map(|one| kebab_case(one.name) + "\n")
                .collect());
        }
        Some((name, rest)) => (operation(service, name)?, rest),
        None => return Err(Exit::usage("the following arguments are required: operation")),
    };

    if rest == ["help"] || globals.has("help") {
        return Ok(help(service, operation));
    }

    let (options, unknown) = Options::take(rest.to_vec(), &parameters::options_of(operation))?;
    match options.values("generate-cli-skeleton") {
        None => parameters::check_required(operation, &options)?,
        Some(kind) if kind.is_empty() || kind == ["input"] => {
            let shape = Shape::Structure(operation.input);
            return Printer::new(None, None)?.result(shape.skeleton(), shape);
        }
        Some(_) => {
            return Err(Exit::usage(
                "argument --generate-cli-skeleton: only `input` is available",
            ));
        }
    }

    if !unknown.is_empty() {
        return Err(Exit::failed(format!("Unknown options: {}", unknown.join(", "))));
    }

    call(
        service,
        operation,
        &globals,
        &options,
        Settings::resolve(service.name, &globals, variable)?,
    )
}

/// Returns the name of the command if only the real AWS CLI can run it.
fn foreign_command(words: &[String]) -> Option<&str> {
    let words: Vec<_> = words.iter().map(String::as_str).collect();
    let has_operation = |name| SNS.operations.iter().any(|one| kebab_case(one.name) == name);
    match words[..] {
        ["sns", name, ..] if name != "help" && !has_operation(name) => Some("sns"),
        ["configure", "get" | "set", setting, ..] if profile::is_nested(setting) => Some("configure"),
        []
        | ["help" | "sqs" | "sns", ..]
        | ["sts", "get-caller-identity", ..]
        | ["configure", "get" | "set" | "list", ..] => None,
        [name, ..] => Some(name),
    }
}

fn operation(service: &Service, name: &str) -> Result<&'static Operation, Exit> {
    let names: Vec<_> = service
        .operations
        .iter()
        .map(|one| kebab_case(one.name))
        .collect();
    let found = names.iter().position(|known| known == name);
    found.map(|at| &service.operations[at]).ok_or_else(|| {
        let hint = match suggestion(name, names.iter().map(String::as_str)) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("`aws {} help` lists those that Holdfast has", service.name),
        };
        Exit::usage(format!("argument operation: invalid choice '{name}'; {hint}"))
    })
}

fn help(service: &Service, operation: &Operation) -> String {
    let mut text = format!("aws {} {}\n", service.name, kebab_case(operation.name));
    for (name, _) in parameters::options_of(operation) {
        text += &match operation.input.iter().find(|member| member.option() == name) {
            Some(member) if member.is_required => format!("  --{name} ({}, required)\n", member.shape.word()),
            Some(member) => format!("  --{name} ({})\n", member.shape.word()),
            None => format!("  --{name}\n"),
        };
    }
    text
}

fn call(
    service: &'static Service,
    operation: &Operation,
    globals: &Options,
    options: &Options,
    settings: Settings,
) -> Result<String, Exit> {
    let printer = Printer::new(settings.output.as_deref(), globals.value("query"))?;
    let input = parameters::input(operation, options, settings.is_base64)?;
    let action = operation.name;
    let result = Shape::Structure(operation.output);

    let api = Api::new(
        service,
        settings.endpoint.clone(),
        settings.credentials,
        settings.session_token,
        RETRY_TIMEOUT,
    );
    let mut api = api.map_err(|error| Exit::failed(error.to_string()))?;
    let failed = |error| failure(&error, action, &settings.endpoint);

    // A caller that passes the API's own paging parameters gets a single page.
    let is_one_page = globals.has("no-paginate")
        || ["NextToken", "MaxResults"]
            .iter()
            .any(|name| input.get(name).is_some());
    if let Some(list) = operation.paged_list()
        && !is_one_page
    {
        let pages = Range::from_options(options)?
            .read(&mut api, action, list, input)
            .map_err(failed)?;
        return printer.pages(list, pages, result);
    }

    if let Some(option) = Range::OPTIONS.into_iter().find(|option| options.has(option)) {
        return Err(Exit::failed(format!(
            "Cannot specify --{option} along with --no-paginate, --next-token or --max-results"
        )));
    }

    printer.result(api.call(action, &input).map_err(failed)?, result)
}

fn failure(error: &CallError, action: &str, endpoint: &Endpoint) -> Exit {
    Exit::failed(match error {
        CallError::Refused { code, message, .. } => {
            let (code, action) = role_code(code).map_or((code.as_str(), action), |code| (code, ASSUME_ROLE));
            format!("An error occurred ({code}) when calling the {action} operation: {message}")
        }
        CallError::NoAnswer {
            code: "connect",
            reason,
            ..
        } => format!("Could not connect to the endpoint URL: \"{endpoint}/\"\n{reason}"),
        CallError::NoAnswer { .. } | CallError::Unreadable(_) => {
            format!("No valid response from the endpoint URL: \"{endpoint}/\"\n{error}")
        }
    })
}
