//! This crate's decoders, exposed for fuzz targets. The functions report whether an input decodes and whether two
//! inputs decode alike, without exposing the request types.
//!
//! This module is behind the feature `fuzzing` and is not a stable API: it changes with the decoders. No request is
//! run, and none is validated beyond its types.

use api_core::ApiOptions;
use queue_core::RedrivePolicy;
use types::{QueueKey, Region};
use wire::{Input, Parameters};

use crate::actions::testing::READERS;
use crate::reader::Reader;
use crate::redrive;

fn reader(action: &str) -> Result<&'static Reader, String> {
    let reader = READERS.iter().find(|reader| reader.action == action);
    reader.ok_or_else(|| format!("there is no action {action}"))
}

/// Decodes a JSON body as the request of an action, or returns the reason that decoding failed.
pub fn read_json(action: &str, body: &[u8]) -> Result<(), String> {
    (reader(action)?.read)(&Input::Json(body))
}

/// Returns whether a JSON body has the same result as with serde_json alone. The body is padded, so that it is read as
/// a large one.
pub fn reads_like_serde_json(action: &str, body: &[u8]) -> bool {
    let padded = [body, &[b' '; 1024]].concat();
    reader(action).is_ok_and(|reader| (reader.reads_like_serde_json)(&padded))
}

/// Decodes a form as the request of an action, or returns the reason that decoding failed.
pub fn read_form(action: &str, form: &[u8]) -> Result<(), String> {
    let parameters = Parameters::read(None, form).map_err(|error| error.to_string())?;
    (reader(action)?.read)(&Input::Query(parameters))
}

/// Returns whether a JSON body and a form decode to the same request of an action. Fails if either cannot be decoded.
pub fn read_alike(action: &str, body: &[u8], form: &[u8]) -> Result<bool, String> {
    let parameters = Parameters::read(None, form).map_err(|error| error.to_string())?;
    (reader(action)?.read_both)(&Input::Json(body), &Input::Query(parameters))
}

/// Returns whether two forms decode to the same request of an action. Fails if either cannot be decoded.
pub fn forms_alike(action: &str, one: &[u8], other: &[u8]) -> Result<bool, String> {
    let one = Parameters::read(None, one).map_err(|error| error.to_string())?;
    let other = Parameters::read(None, other).map_err(|error| error.to_string())?;
    (reader(action)?.read_both)(&Input::Query(one), &Input::Query(other))
}

/// Parses a queue's RedrivePolicy, as a server that accepts only its own region does.
pub fn redrive_policy(text: &str, source: &QueueKey, region: &Region) -> Option<RedrivePolicy> {
    redrive::parse_policy(text, source, &options(region)).ok()
}

fn options(region: &Region) -> ApiOptions {
    ApiOptions {
        region: region.clone(),
        assumes_encryption: true,
        public_url: None,
        is_https: false,
        requests_per_tenant_max: None,
        requests_max: None,
        emulation: Default::default(),
        topics: Default::default(),
        is_dev: false,
    }
}

/// Returns the canonical text of a RedrivePolicy.
pub fn redrive_policy_text(policy: &RedrivePolicy, region: &Region) -> String {
    redrive::policy_text(policy, region)
}

/// Reads a RedriveAllowPolicy and returns its canonical text.
pub fn redrive_allow_policy(text: &str, region: &Region) -> Option<String> {
    redrive::parse_allow_policy(text, &options(region)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ACTIONS;

    #[test]
    fn every_action_can_be_read() {
        for action in ACTIONS {
            assert_eq!(read_json(action, b"{}"), Ok(()), "{action}");
            assert_eq!(read_form(action, b""), Ok(()), "{action}");
            assert_eq!(read_alike(action, b"{}", b""), Ok(true), "{action}");
        }
        assert!(read_json("Unknown", b"{}").is_err());
        let body = br#"{"QueueUrl":"q","MessageBody":"hi"}"#;
        assert_eq!(
            read_alike("SendMessage", body, b"QueueUrl=q&MessageBody=ho"),
            Ok(false)
        );
        assert!(read_alike("SendMessage", body, b"DelaySeconds=x").is_err());
    }
}
