//! The checks of Subscribe that work without the topic, for a dry run whose topic and queues may not exist yet.

use std::collections::BTreeMap;

use types::TenantId;

use crate::api::SnsApi;
use crate::context::CONFIRMED;
use crate::subscription::CHECK_ONLY;

impl SnsApi {
    /// Returns the error message with which Subscribe would reject these parameters, even if the topic exists by then.
    /// Changes nothing. With `is_confirmed`, a protocol that gets no messages is accepted.
    pub async fn check_subscription(
        &self,
        tenant: TenantId,
        topic_arn: &str,
        protocol: &str,
        endpoint: &str,
        attributes: &BTreeMap<String, String>,
        is_confirmed: bool,
    ) -> Result<(), String> {
        let form = form(
            &[
                ("TopicArn", topic_arn),
                ("Protocol", protocol),
                ("Endpoint", endpoint),
                (CHECK_ONLY, "true"),
                (CONFIRMED, if is_confirmed { "true" } else { "false" }),
            ],
            attributes,
        );

        let result = self
            .act_for(tenant, "localhost", "Subscribe", form.as_bytes())
            .await;
        result.map(drop).map_err(|refusal| refusal.message)
    }
}

fn form(parameters: &[(&str, &str)], attributes: &BTreeMap<String, String>) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs(parameters);
    for (number, (name, value)) in (1..).zip(attributes) {
        form.append_pair(&format!("Attributes.entry.{number}.key"), name);
        form.append_pair(&format!("Attributes.entry.{number}.value"), value);
    }
    form.finish()
}
