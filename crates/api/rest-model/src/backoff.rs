//! The waits between the attempts of a job.

use job_core::Backoff;
use job_core::options::{BackoffOptions, InvalidOption};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The waits between attempts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object")]
#[schemars(inline)]
pub struct BackoffJson {
    /// The first wait, up to 7 days; 5 by default
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub first_seconds: Option<u32>,
    /// The factor by which each wait grows, from 1 to 100; 2 by default
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub factor: Option<f64>,
    /// The longest wait, up to 7 days; by default 900, or the first if that is longer
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub max_seconds: Option<u32>,
    /// The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub jitter: Option<f64>,
}

impl BackoffJson {
    /// Validates the backoff, and fills in the defaults.
    pub fn check(self) -> Result<Backoff, InvalidOption> {
        BackoffOptions::from(self).check()
    }
}

impl From<BackoffJson> for BackoffOptions {
    fn from(json: BackoffJson) -> Self {
        Self {
            first_seconds: json.first_seconds,
            factor: json.factor,
            max_seconds: json.max_seconds,
            jitter: json.jitter,
        }
    }
}

impl From<Backoff> for BackoffJson {
    fn from(backoff: Backoff) -> Self {
        Self {
            first_seconds: Some(backoff.first_seconds),
            factor: Some(f64::from(backoff.factor_thousandths) / 1_000.0),
            max_seconds: Some(backoff.max_seconds),
            jitter: Some(f64::from(backoff.jitter_thousandths) / 1_000.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(json: &str) -> Result<[u32; 4], String> {
        let backoff = serde_json::from_str::<BackoffJson>(json).unwrap().check();
        let backoff = backoff.map_err(|error| error.to_string().split(' ').next().unwrap().to_owned())?;
        assert_eq!(BackoffJson::from(backoff).check(), Ok(backoff));
        let jitter = backoff.jitter_thousandths.into();
        Ok([
            backoff.first_seconds,
            backoff.factor_thousandths,
            backoff.max_seconds,
            jitter,
        ])
    }

    #[test]
    fn what_a_backoff_leaves_out_fits_what_it_says() {
        assert_eq!(checked("{}"), Ok([5, 2_000, 900, 500]));
        assert_eq!(
            checked(r#"{"first_seconds":3600}"#),
            Ok([3_600, 2_000, 3_600, 500])
        );
        assert_eq!(
            checked(r#"{"max_seconds":2,"factor":1.1,"jitter":0}"#),
            Ok([2, 1_100, 2, 0])
        );
    }

    #[test]
    fn a_bad_backoff_is_refused_by_its_field() {
        for (json, name) in [
            (r#"{"first_seconds":604801}"#, "first_seconds"),
            (r#"{"first_seconds":10,"max_seconds":9}"#, "max_seconds"),
            (r#"{"max_seconds":604801}"#, "max_seconds"),
            (r#"{"factor":0.99}"#, "factor"),
            (r#"{"factor":100.1}"#, "factor"),
            (r#"{"jitter":-0.1}"#, "jitter"),
            (r#"{"jitter":1.1}"#, "jitter"),
        ] {
            assert_eq!(checked(json), Err(format!("backoff.{name}")));
        }
    }
}
