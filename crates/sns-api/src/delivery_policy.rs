//! Checks a delivery policy when it is set. A misspelled one would otherwise drop messages after the default three retries.
//!
//! The crate `webhooks` applies it.

use serde_json::Value;

use crate::error::{SnsError, invalid};

/// What a field may be.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Form {
    Object(&'static [(&'static str, Form)]),
    Number(u64, u64),
    Boolean,
    Backoff,
    HeaderValue,
}

const BACKOFFS: [&str; 4] = ["linear", "arithmetic", "geometric", "exponential"];
const COUNT: Form = Form::Number(0, 100);
const SECONDS: Form = Form::Number(1, 3_600);
const RETRY: Form = Form::Object(&[
    ("numRetries", COUNT),
    ("numNoDelayRetries", COUNT),
    ("numMinDelayRetries", COUNT),
    ("numMaxDelayRetries", COUNT),
    ("minDelayTarget", SECONDS),
    ("maxDelayTarget", SECONDS),
    ("backoffFunction", Form::Backoff),
]);
const THROTTLE: Form = Form::Object(&[("maxReceivesPerSecond", Form::Number(1, u32::MAX as u64))]);
const REQUEST: Form = Form::Object(&[("headerContentType", Form::HeaderValue)]);

/// The policy of a subscription. AWS still shows `sicklyRetryPolicy` and `guaranteed`, so tools send them back.
pub(crate) const OF_SUBSCRIPTION: Form = Form::Object(&[
    ("healthyRetryPolicy", RETRY),
    ("sicklyRetryPolicy", RETRY),
    ("throttlePolicy", THROTTLE),
    ("requestPolicy", REQUEST),
    ("guaranteed", Form::Boolean),
]);

/// The policy of a topic.
pub(crate) const OF_TOPIC: Form = Form::Object(&[(
    "http",
    Form::Object(&[
        ("defaultHealthyRetryPolicy", RETRY),
        ("defaultSicklyRetryPolicy", RETRY),
        ("defaultThrottlePolicy", THROTTLE),
        ("defaultRequestPolicy", REQUEST),
        ("disableSubscriptionOverrides", Form::Boolean),
    ]),
)]);

impl Form {
    /// Refuses a policy that has another form. An empty text is no policy.
    pub(crate) fn check(self, policy: &str) -> Result<(), SnsError> {
        let policy = serde_json::from_str(policy).unwrap_or_default();
        self.fits("the policy", &policy)
            .map_err(|reason| invalid(format!("DeliveryPolicy: {reason}")))
    }

    fn fits(self, name: &str, value: &Value) -> Result<(), String> {
        let (fits, form) = match (self, value) {
            (_, Value::Null) => return Ok(()),
            (Self::Object(fields), Value::Object(given)) => {
                for (key, value) in given {
                    let Some((_, form)) = fields.iter().find(|(known, _)| known == key) else {
                        let known = Vec::from_iter(fields.iter().map(|(known, _)| *known)).join(", ");
                        return Err(format!(
                            "{key:.80} is not a field of {name}, which can have {known}"
                        ));
                    };
                    form.fits(key, value)?;
                }
                return check_delays(value);
            }
            (Self::Object(_), _) => (false, "an object".to_owned()),
            (Self::Number(min, max), _) => (
                value.as_u64().is_some_and(|number| (min..=max).contains(&number)),
                format!("a number from {min} to {max}"),
            ),
            (Self::Boolean, _) => (value.is_boolean(), "true or false".to_owned()),
            (Self::Backoff, _) => (
                value
                    .as_str()
                    .is_some_and(|text| BACKOFFS.contains(&&*text.to_ascii_lowercase())),
                format!("one of {}", BACKOFFS.join(", ")),
            ),
            (Self::HeaderValue, _) => (
                value
                    .as_str()
                    .is_some_and(|text| text.bytes().all(|byte| matches!(byte, b' '..=b'~'))),
                "printable ASCII text".to_owned(),
            ),
        };
        fits.then_some(()).ok_or_else(|| format!("{name} must be {form}"))
    }
}

fn check_delays(object: &Value) -> Result<(), String> {
    match (
        object["minDelayTarget"].as_u64(),
        object["maxDelayTarget"].as_u64(),
    ) {
        (Some(min), Some(max)) if min > max => {
            Err("minDelayTarget must not exceed maxDelayTarget".to_owned())
        }
        _ => Ok(()),
    }
}
