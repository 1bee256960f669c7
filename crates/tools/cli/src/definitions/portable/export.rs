//! `holdfast definitions export`: reads definitions through the admin API if there is one, and otherwise through SQS
//! and SNS.

use admin_model::definitions::ExportDefinitions;
use admin_model::route::Nothing;
use clap::Args;
use client::Endpoint;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::reader::{self, Export};
use crate::connection::access::Access;
use crate::connection::operator::{Operator, OperatorOptions};
use crate::connection::ports::NO_ADMIN_API;
use crate::display::output::complain;
use crate::display::terminal::escape;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::Failure;

/// Options for a server without an admin API.
#[derive(Debug, Args)]
pub(crate) struct ExportOptions {
    /// Reads the account of the access key through SQS and SNS [default: only if the server has no admin API, such as AWS].
    /// SNS does not show the archive of a standard topic.
    #[arg(long)]
    via_sqs: bool,
    /// Only queues and topics whose names begin with this; implies --via-sqs.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// URL of SNS; implies --via-sqs [default: at AWS that of the same region, elsewhere the endpoint].
    #[arg(long, value_name = "URL", value_parser = Endpoint::typed)]
    sns_endpoint: Option<Endpoint>,
}

/// Returns the contents of the definitions file, and prints the warnings. If anything was left out, the result is
/// marked as incomplete.
pub(crate) fn export(options: &ExportOptions, server: &OperatorOptions) -> Result<String, Failure> {
    let Export {
        mut document,
        is_incomplete,
    } = read(options, server)?;
    if is_incomplete {
        mark_incomplete();
    }

    let warnings = document
        .as_object_mut()
        .and_then(|fields| fields.remove("warnings"));

    for warning in warnings
        .iter()
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(Value::as_str)
    {
        complain(format_args!("warning: {}", escape(warning)));
    }
    Ok(format!("{document:#}\n"))
}

fn read(options: &ExportOptions, server: &OperatorOptions) -> Result<Export, Failure> {
    let access = Access::find(&server.target)?;
    let is_chosen = options.via_sqs || options.prefix.is_some() || options.sns_endpoint.is_some();
    if !is_chosen && access.endpoint.aws_region().is_none() {
        match Operator::open(server) {
            Err(failure) if failure.code() == NO_ADMIN_API => {}
            opened => {
                let answer = opened?.fetch::<ExportDefinitions<IgnoredAny>>(&Nothing {}, &Nothing {})?;
                // Every warning of the server names something that the document lacks.
                return Ok(Export {
                    is_incomplete: answer.document.get("warnings").is_some(),
                    document: answer.document,
                });
            }
        }
    }

    let prefix = options.prefix.as_deref().unwrap_or_default();
    reader::read(access, options.sns_endpoint.clone(), prefix, server.json)
}
