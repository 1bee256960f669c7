//! Compiled filter policies. A policy is a list of alternatives, and matches if all rules of any one alternative match.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::Arc;

use queue_core::Texts;
use serde_json::{Map, Value};

pub use queue_core::FILTER_POLICY;

use super::candidate::{Candidate, Fields, Scalar, TooExpensive, Values};
use super::mismatch::{Cause, Mismatch};
use super::operator::Operator;

/// The subscription attribute that holds the scope of the filter policy.
pub const FILTER_POLICY_SCOPE: &str = "FilterPolicyScope";

const POLICY_BYTES_MAX: usize = 256 << 10;
const KEYS_MAX: usize = 5;
const COMBINATIONS_MAX: usize = 150;
const PATH_PARTS_MAX: usize = 32;
/// Number of bytes of a key or a rule that cost one step of the comparison budget.
const STEP_BYTES: usize = 4;
/// Number of bytes that a wildcard scans per step of the comparison budget.
const SCAN_STEP_BYTES: usize = 32;
/// Maximum number of mismatches that are reported for one message.
const MISMATCHES_MAX: usize = 10;
const STARS_MAX: usize = 3;
const WILDCARD_POINTS_MAX: usize = 100;

/// The part of a message that a policy applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Scope {
    MessageAttributes,
    MessageBody,
}

/// The error for an invalid policy. The text is the part of SNS's message that follows `Invalid parameter: `.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FilterError(String);

/// A compiled policy.
#[derive(Debug)]
pub struct Filter {
    scope: Scope,
    rules: Vec<Rule>,
    alternatives: Alternatives,
}

/// The policy with every `$or` expanded: one list of rule indexes per combination of branches. Each list is sorted by
/// the rules' paths.
type Alternatives = Vec<Vec<u8>>;

/// A key and its operators. The rule holds if at least one operator matches.
#[derive(Debug)]
struct Rule {
    path: Vec<Arc<str>>,
    operators: Vec<Operator>,
    /// Number of comparisons that the rule costs per value.
    steps: usize,
    /// Number of the rule's wildcards that may scan a whole value.
    scans: usize,
}

impl FromStr for Scope {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        match text {
            "MessageAttributes" => Ok(Self::MessageAttributes),
            "MessageBody" => Ok(Self::MessageBody),
            _ => Err(FilterError(format!(
                "FilterPolicyScope: Invalid value [{text}]. Please use either MessageBody or MessageAttributes"
            ))),
        }
    }
}

impl Filter {
    /// Compiles the filter policy in a subscription's attributes, if there is a policy.
    pub fn from_attributes(attributes: &Texts) -> Result<Option<Self>, FilterError> {
        let scope = attributes
            .get(FILTER_POLICY_SCOPE)
            .map_or(Ok(Scope::MessageAttributes), |scope| scope.parse())?;
        let policy = attributes.get(FILTER_POLICY).filter(|text| !text.is_empty());
        policy.map(|text| Self::parse(text, scope)).transpose()
    }

    /// Compiles a policy. `{}` matches every message.
    pub fn parse(text: &str, scope: Scope) -> Result<Self, FilterError> {
        if text.len() > POLICY_BYTES_MAX {
            return Err(invalid(format!(
                "must be at most {POLICY_BYTES_MAX} bytes long in UTF-8 encoding"
            )));
        }

        let policy: Map<_, _> =
            serde_json::from_str(text).map_err(|error| invalid(format!("failed to parse JSON. {error}")))?;
        if policy.len() > KEYS_MAX {
            return Err(too_many_keys());
        }

        let mut filter = Self {
            scope,
            rules: Vec::new(),
            alternatives: Vec::new(),
        };
        (filter.alternatives, _) = filter.add_object(&policy, &[], 1)?;
        for alternative in &mut filter.alternatives {
            alternative.sort_by_key(|rule| &filter.rules[usize::from(*rule)].path);
        }

        filter.check_wildcards()?;
        Ok(filter)
    }

    /// Rejects a policy with more keys than SNS accepts, counting nested keys and keys within `$or`.
    ///
    /// Compiling counts only top-level keys, because policies that are already stored may exceed the stricter limit.
    pub fn check_keys(&self) -> Result<(), FilterError> {
        let paths: BTreeSet<_> = self.rules.iter().map(|rule| &rule.path).collect();
        (paths.len() <= KEYS_MAX).then_some(()).ok_or_else(too_many_keys)
    }

    fn check_wildcards(&self) -> Result<(), FilterError> {
        const TOO_HIGH: &str = "Wildcard complexity too high";
        let mut complexity = 0;
        for Rule { operators, .. } in &self.rules {
            let wildcards = operators.iter().flat_map(Operator::wildcards);
            let Some(stars) = wildcards.map(|wildcard| wildcard.stars()).max() else {
                continue;
            };

            if stars > STARS_MAX {
                return Err(FilterError(format!(
                    "{TOO_HIGH}: pattern exceeds maximum allowed wildcards"
                )));
            }

            let points = operators
                .iter()
                .map(Operator::points)
                .filter(|points| *points > 0);
            complexity += points.clone().sum::<usize>() * points.count();
        }

        if complexity > WILDCARD_POINTS_MAX {
            Err(FilterError(TOO_HIGH.to_owned()))
        } else {
            Ok(())
        }
    }

    /// Returns whether a message matches the policy.
    pub fn matches(&self, message: &Candidate<'_>) -> Result<bool, TooExpensive> {
        let Some(fields) = self.fields(message) else {
            return Ok(self.rules.is_empty());
        };
        any(&self.alternatives, |rules| self.hold(rules, 0, fields, message))
    }

    /// Returns a sentence that explains why a message does not match, or `None` if the message matches.
    pub fn refusal(&self, message: &Candidate<'_>) -> Result<Option<String>, TooExpensive> {
        Ok(Mismatch::sentence(&self.mismatches(message)?))
    }

    /// Returns the reasons that a message does not match, or an empty list if the message matches. For an `$or`, only
    /// the branches with the fewest failed rules are reported.
    pub fn mismatches(&self, message: &Candidate<'_>) -> Result<Vec<Mismatch>, TooExpensive> {
        if self.matches(message)? {
            return Ok(Vec::new());
        }
        let Some(fields) = self.fields(message) else {
            return Ok(vec![Mismatch::for_body(Cause::NotJson)]);
        };

        // Find the failed rules of the alternatives that come closest to matching.
        let numbers = (0..=u8::MAX).take(self.rules.len());
        let holds: Vec<bool> = numbers
            .map(|number| self.hold(&[number], 0, fields, message))
            .collect::<Result<_, _>>()?;
        let failed = self.alternatives.iter().map(|rules| {
            rules
                .iter()
                .copied()
                .map(usize::from)
                .filter(|number| !holds[*number])
                .collect::<Vec<_>>()
        });
        let fewest = failed.clone().map(|rules| rules.len()).min();
        let closest: BTreeSet<_> = failed
            .filter(|rules| Some(rules.len()) == fewest)
            .flatten()
            .collect();

        let mut mismatches = Vec::new();
        for rule in closest
            .into_iter()
            .take(MISMATCHES_MAX)
            .map(|number| &self.rules[number])
        {
            let mismatch = Mismatch::for_rule(
                &rule.path,
                &rule.operators,
                self.scope == Scope::MessageBody,
                message,
            )?;
            if !mismatches.contains(&mismatch) {
                mismatches.push(mismatch);
            }
        }

        if mismatches.is_empty() {
            mismatches.push(Mismatch::for_body(Cause::SplitArray));
        }
        Ok(mismatches)
    }

    fn fields<'m, 'a>(&self, message: &'m Candidate<'a>) -> Option<&'m Fields<'a>> {
        match self.scope {
            Scope::MessageAttributes => Some(message.attributes()),
            Scope::MessageBody => message.body(),
        }
    }

    /// Returns whether all `rules` match `fields`, the nested object reached by the first `depth` keys of the rules'
    /// paths.
    fn hold(
        &self,
        rules: &[u8],
        depth: usize,
        fields: &Fields<'_>,
        message: &Candidate<'_>,
    ) -> Result<bool, TooExpensive> {
        let rule = |number: &u8| &self.rules[usize::from(*number)];
        let nothing = Values::default();
        let empty = [Fields::default()];

        for group in rules.chunk_by(|one, next| rule(one).path[depth] == rule(next).path[depth]) {
            let key = &*rule(&group[0]).path[depth];
            message.spend(group.len() * (1 + key.len() / STEP_BYTES))?;

            let Values { scalars, objects } = fields.get(key).map_or(&nothing, |field| field.values());
            let (here, below) =
                group.split_at(group.partition_point(|number| rule(number).path.len() == depth + 1));
            for rule in here.iter().map(rule) {
                message.spend(rule.cost(scalars))?;
                if !rule.operators.iter().any(|operator| operator.matches(scalars)) {
                    return Ok(false);
                }
            }

            // A single element of an array must satisfy all nested rules.
            let objects = if objects.is_empty() { &empty } else { &objects[..] };
            if !any(objects, |object| self.hold(below, depth + 1, object, message))? {
                return Ok(false);
            }
        }

        Ok(true)
    }

    /// Compiles one JSON object of the policy into rules. Returns the object's alternatives, and the number of value
    /// combinations that counts against SNS's complexity limit.
    fn add_object(
        &mut self,
        object: &Map<String, Value>,
        path: &[Arc<str>],
        depth: usize,
    ) -> Result<(Alternatives, usize), FilterError> {
        let mut all = vec![Vec::new()];
        let mut combinations = 1;

        for (key, value) in object {
            let (own, count) = match branches(key, value) {
                Some(branches) => self.add_branches(&branches, path, depth)?,
                None => self.add_key(key, value, path, depth)?,
            };
            combinations = bounded(combinations * count)?;
            all = all
                .iter()
                .flat_map(|before| own.iter().map(move |more| [&before[..], more].concat()))
                .collect();
        }

        Ok((all, combinations))
    }

    fn add_branches(
        &mut self,
        branches: &[&Map<String, Value>],
        path: &[Arc<str>],
        depth: usize,
    ) -> Result<(Alternatives, usize), FilterError> {
        let mut all = Vec::new();
        let mut combinations = 0;
        for branch in branches {
            let (own, count) = self.add_object(branch, path, depth)?;
            combinations = bounded(combinations + count)?;
            all.extend(own);
        }
        Ok((all, combinations))
    }

    fn add_key(
        &mut self,
        key: &str,
        value: &Value,
        path: &[Arc<str>],
        depth: usize,
    ) -> Result<(Alternatives, usize), FilterError> {
        let is_body = self.scope == Scope::MessageBody;
        let parts = key.split(|character| is_body && character == '.').map(Arc::from);
        let path: Vec<_> = path.iter().cloned().chain(parts).collect();
        if path.len() > PATH_PARTS_MAX {
            return Err(too_complex());
        }

        match value {
            Value::Object(_) if !is_body => Err(FilterError(
                "Filter policy scope MessageAttributes does not support nested filter policy".to_owned(),
            )),
            Value::Object(object) if object.is_empty() => Err(invalid("Empty objects are not allowed")),
            Value::Object(object) => self.add_object(object, &path, depth + 1),
            Value::Array(list) if list.is_empty() => Err(invalid("Empty arrays are not allowed")),
            Value::Array(list) => {
                let combinations = bounded(list.len() * depth)?;
                let operators: Vec<_> = list
                    .iter()
                    .map(Operator::parse)
                    .collect::<Result<_, _>>()
                    .map_err(invalid)?;

                let number = u8::try_from(self.rules.len()).map_err(|_| too_complex())?;
                let wildcards = operators.iter().flat_map(Operator::wildcards);
                let scans = wildcards.filter(|wildcard| wildcard.scans()).count();
                self.rules.push(Rule {
                    path,
                    scans,
                    operators,
                    steps: value.to_string().len().div_ceil(STEP_BYTES),
                });

                Ok((vec![vec![number]], combinations))
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                Err(invalid(format!("\"{key}\" must be an object or an array")))
            }
        }
    }
}

impl Rule {
    /// Returns the maximum number of comparisons that the rule needs for these values.
    fn cost(&self, values: &[Scalar]) -> usize {
        let scanned = match self.scans {
            0 => 0,
            scans => {
                scans
                    * values
                        .iter()
                        .filter_map(Scalar::text)
                        .map(str::len)
                        .sum::<usize>()
            }
        };
        self.operators.len() + self.steps * values.len() + scanned / SCAN_STEP_BYTES
    }
}

/// Returns the branches of an `$or`, which must be two or more non-empty objects with no operator name as a key. Any
/// other `$or` is treated as a plain key.
fn branches<'a>(key: &str, value: &'a Value) -> Option<Vec<&'a Map<String, Value>>> {
    const OPERATORS: [&str; 7] = [
        "prefix",
        "suffix",
        "equals-ignore-case",
        "anything-but",
        "numeric",
        "exists",
        "cidr",
    ];

    let list = value.as_array().filter(|list| key == "$or" && list.len() > 1)?;
    let is_branch = |object: &&Map<String, Value>| {
        // `wildcard` and `exactly` became operators later, so stored policies may use them as keys. Treat them as
        // operators only if the value is a string.
        let is_later = |name: &&str| object.get(*name).is_some_and(Value::is_string);
        !object.is_empty()
            && !OPERATORS.iter().any(|name| object.contains_key(*name))
            && !["wildcard", "exactly"].iter().any(is_later)
    };

    list.iter()
        .map(|branch| branch.as_object().filter(is_branch))
        .collect()
}

fn any<T>(items: &[T], holds: impl Fn(&T) -> Result<bool, TooExpensive>) -> Result<bool, TooExpensive> {
    items
        .iter()
        .map(holds)
        .find(|verdict| *verdict != Ok(false))
        .unwrap_or(Ok(false))
}

fn bounded(combinations: usize) -> Result<usize, FilterError> {
    (combinations <= COMBINATIONS_MAX)
        .then_some(combinations)
        .ok_or_else(too_complex)
}

fn too_many_keys() -> FilterError {
    invalid("Filter policy can not have more than 5 keys")
}

fn too_complex() -> FilterError {
    invalid("Filter policy is too complex")
}

fn invalid(reason: impl std::fmt::Display) -> FilterError {
    FilterError(format!("FilterPolicy: {reason}"))
}
