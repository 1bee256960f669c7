//! What a verified token says.

use serde_json::{Map, Value};

/// Longest name of a person that is shown.
const NAME_CHARS_MAX: usize = 128;

/// The claims of a token that was verified. It has a subject.
#[derive(Debug, Clone)]
pub struct Claims(pub(crate) Map<String, Value>);

impl Claims {
    /// Returns who the token is about.
    pub fn subject(&self) -> &str {
        self.text("sub").unwrap_or_default()
    }

    /// Whether a claim is this value, or a list that has it. Where no claim has the name, dots in it reach into objects.
    pub fn has(&self, name: &str, value: &str) -> bool {
        let is_it = |item: &Value| match item {
            Value::String(text) => text == value,
            Value::Bool(_) | Value::Number(_) => serde_json::to_string(item).is_ok_and(|text| text == value),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        };
        let claim = self.get(name);
        claim.is_some_and(|claim| {
            claim
                .as_array()
                .map_or_else(|| is_it(claim), |items| items.iter().any(is_it))
        })
    }

    /// Returns the name by which colleagues know the person, on one line.
    pub fn person(&self) -> String {
        let mut names = ["email", "preferred_username", "name"]
            .into_iter()
            .filter_map(|name| self.text(name));
        let name = names
            .find(|name| !name.trim().is_empty())
            .unwrap_or(self.subject());
        // People choose their names, and these characters would let one look like another entry of the audit log.
        let is_shown = |c: &char| {
            !c.is_control()
                && !matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        };
        name.trim()
            .chars()
            .filter(is_shown)
            .take(NAME_CHARS_MAX)
            .collect()
    }

    /// Returns the names of all claims, for whoever wonders why none matches.
    pub fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    fn get(&self, name: &str) -> Option<&Value> {
        // Where people can type in any address, the provider says so. Some write the boolean as a text.
        let is_unverified = |verified: &Value| verified == false || verified == "false";
        if name == "email" && self.0.get("email_verified").is_some_and(is_unverified) {
            return None;
        }
        self.0.get(name).or_else(|| {
            let (first, rest) = name.split_once('.')?;
            rest.split('.')
                .try_fold(self.0.get(first)?, |value, part| value.get(part))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        Claims(serde_json::from_value(value).unwrap())
    }

    #[test]
    fn a_claim_has_whole_values() {
        let claims = claims(json!({
            "groups": ["sre", "dev"], "team": "sre-2", "staff": true, "a.b": "flat", "realm": {"roles": ["ops"]},
            "email": "a@example.com", "email_verified": false,
        }));
        for (name, value, holds) in [
            ("groups", "sre", true),
            ("groups", "sr", false),
            ("team", "sre", false),
            ("staff", "true", true),
            ("a.b", "flat", true),
            ("realm.roles", "ops", true),
            ("realm", "ops", false),
            ("email", "a@example.com", false),
            ("missing", "null", false),
        ] {
            assert_eq!(claims.has(name, value), holds, "{name}={value}");
        }
    }

    #[test]
    fn a_person_has_the_best_name_that_can_be_trusted() {
        for (given, expected) in [
            (
                json!({"sub": "7", "email": "a@example.com", "name": "A"}),
                "a@example.com",
            ),
            (
                json!({"sub": "7", "email": "a@example.com", "email_verified": "false", "name": "A\n\u{202e}B"}),
                "AB",
            ),
            (json!({"sub": "7", "name": " "}), "7"),
        ] {
            assert_eq!(claims(given).person(), expected);
        }
    }
}
