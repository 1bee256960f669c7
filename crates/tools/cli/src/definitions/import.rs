//! Imports definitions of any size, by splitting them into parts that fit the server's request size limit.

use std::collections::BTreeSet;

use admin_model::definitions::{Difference, Differences, ImportDefinitions, ImportQuery};
use admin_model::encoded_json::EncodedJson;
use admin_model::route::Nothing;
use serde_json::{Value, json};
use types::Arn;

use crate::connection::operator::Operator;
use crate::connection::request::{Answer, decode_rows};
use crate::connection::session::confirm;
use crate::connection::sns::dead_letter_target;
use crate::definitions::outline::{
    Identity, QUEUES, REDRIVE, ROLES, SCHEDULES, SUBSCRIPTIONS, TENANTS, TOPICS, redrive_policy,
};
use crate::definitions::source::{field_of, with_field};
use crate::invocation::failure::{Failure, Kind};

/// Maximum size of a request to the control port.
const REQUEST_BYTES_MAX: usize = 2 << 20;
/// Maximum size of one part of an import, unless a single queue or subscription is larger. The server handles such a
/// part within seconds.
const PART_BYTES: usize = 256 << 10;
/// Maximum number of reasons that an error or a prompt lists.
const CAUSES_MAX: usize = 5;

/// The query of an import that changes nothing.
const COMPARE: ImportQuery = ImportQuery {
    dry_run: true,
    confirm: false,
};

/// A set of queues, each identified by account and name.
type Names = BTreeSet<(String, String)>;

/// Location of a topic piece (a topic with some of its subscriptions) in the original file.
struct PiecePosition {
    topic: usize,
    first_subscription: usize,
}

/// Imports the definitions, or only compares them if `is_dry`. A large document is sent in several requests, whose
/// responses are merged into one. Unless `yes` is set, prompts before changes that delete messages or end sessions.
pub(crate) fn import(
    operator: &Operator,
    document: Value,
    is_dry: bool,
    yes: bool,
) -> Result<Answer<Differences>, Failure> {
    if document.is_object() && bytes(&document) > PART_BYTES {
        return import_in_parts(operator, document, is_dry, yes);
    }

    let compared = post(operator, &document, &COMPARE)?;
    if is_dry {
        return Ok(compared);
    }
    post(operator, &document, &confirmed_query(&compared.destructive, yes)?)
}

/// Prompts for confirmation of the `destructive` changes, if there are any, and returns the query of the real import.
fn confirmed_query(destructive: &[String], yes: bool) -> Result<ImportQuery, Failure> {
    let is_destructive = !destructive.is_empty();
    if is_destructive {
        let (listed, others) = destructive.split_at(destructive.len().min(CAUSES_MAX));
        let mut question = format!("This import needs a confirmation: {}", listed.join("; "));
        if !others.is_empty() {
            question += &format!("; and {} more, which --dry-run lists", others.len());
        }
        confirm(&question, yes)?;
    }

    Ok(ImportQuery {
        dry_run: false,
        confirm: is_destructive,
    })
}

fn import_in_parts(
    operator: &Operator,
    mut document: Value,
    is_dry: bool,
    yes: bool,
) -> Result<Answer<Differences>, Failure> {
    let [tenants, roles, queues, topics, schedules] =
        [TENANTS, ROLES, QUEUES, TOPICS, SCHEDULES].map(|list| take_list(&mut document, list));
    let (positions, topics) = split_topics(topics);

    // Always run a dry-run comparison first, so that no part of a malformed file is imported.
    let lists: &[(_, &[_])] = &[
        (TENANTS, &tenants),
        (ROLES, &roles),
        (QUEUES, &queues),
        (TOPICS, &topics),
        (SCHEDULES, &schedules),
    ];
    let compared = post_all(operator, &document, lists, &COMPARE)
        .map_err(|failure| in_whole_topic(failure, &positions))?;
    if is_dry {
        return compared.finish(true);
    }
    let query = confirmed_query(&Vec::from_iter(compared.destructive), yes)?;

    // Set a new account's quotas last, as the server does, because the account's imported definitions may exceed them.
    let created: BTreeSet<_> = decode_rows(&compared.differences)?
        .into_iter()
        .filter_map(|one| (one.action == "create_tenant").then_some(one.target))
        .collect();
    let without_new_limits = |tenant| {
        if created.contains(&Identity::from_item(tenant).account) {
            without(tenant, "", "quotas")
        } else {
            tenant.clone()
        }
    };
    let unlimited: Vec<_> = tenants.iter().map(without_new_limits).collect();

    // Redrive policies are set in a second pass, because the dead-letter queue may be in a later part.
    let unlinked: Vec<_> = queues
        .iter()
        .map(|queue| without(queue, "/attributes", REDRIVE))
        .collect();
    let linked: Vec<_> = queues
        .into_iter()
        .filter(|queue| redrive_policy(queue).is_some())
        .collect();

    let lists: &[(_, &[_])] = &[
        (TENANTS, &unlimited),
        (ROLES, &roles),
        (QUEUES, &unlinked),
        (QUEUES, &linked),
        (TOPICS, &topics),
        (SCHEDULES, &schedules),
        (TENANTS, &tenants),
    ];
    post_all(operator, &document, lists, &query)?.finish(false)
}

/// Fails a dry run if the server would reject part of the real import.
pub(crate) fn check_refusals(refusals: &[String]) -> Result<(), Failure> {
    if refusals.is_empty() {
        return Ok(());
    }

    let what = format!(
        "an import would refuse {} of the queues and topics",
        refusals.len()
    );
    let causes = refusals[..refusals.len().min(CAUSES_MAX)].join(" ");
    let hint = "fix the errors on the server or in the file; `holdfast definitions diff FILE` lists them all";
    Err(Failure::new(Kind::Usage, what, causes, hint))
}

/// The server's responses to all parts of an import, merged into one.
#[derive(Default)]
struct Answers {
    differences: Vec<EncodedJson<Difference>>,
    warnings: Vec<String>,
    destructive: BTreeSet<String>,
    refusals: BTreeSet<String>,
    /// The rejections that a dry run predicts for the real import. Unlike `refusals`, these do not make `finish` fail.
    foreseen: Vec<String>,
}

impl Answers {
    fn finish(mut self, is_dry: bool) -> Result<Answer<Differences>, Failure> {
        if self.refusals.is_empty() {
            // Remove duplicates: a topic that is split across requests is reported as missing by each request.
            let mut seen = BTreeSet::new();
            self.differences.retain(|one| seen.insert(one.json().to_owned()));
            for list in [&mut self.warnings, &mut self.foreseen] {
                list.retain(|one| seen.insert(one.clone()));
            }

            let reply = Differences {
                dry_run: is_dry,
                differences: self.differences,
                warnings: self.warnings,
                destructive: self.destructive.into_iter().collect(),
                refusals: self.foreseen,
            };
            let document = json!(reply);
            return Ok(Answer { reply, document });
        }

        let what = if is_dry {
            "some queues or topics cannot be compared"
        } else {
            "some queues or topics are missing or incomplete; everything else was imported"
        };
        let causes: Vec<_> = self.refusals.into_iter().take(CAUSES_MAX).collect();
        let hint = "fix the errors on the server or in the file, and try again; there may be more: `holdfast definitions diff FILE` shows what is left";
        Err(Failure::new(Kind::Usage, what, causes.join(" "), hint))
    }
}

fn post(operator: &Operator, document: &Value, query: &ImportQuery) -> Result<Answer<Differences>, Failure> {
    operator.send::<ImportDefinitions<Value>>(&Nothing {}, query, document)
}

/// Splits each list into request-sized parts, and posts each part together with `rest` (the document without its
/// lists). In a real import, a rejected part does not stop the other parts.
fn post_all(
    operator: &Operator,
    rest: &Value,
    lists: &[(&str, &[Value])],
    query: &ImportQuery,
) -> Result<Answers, Failure> {
    let is_dry = query.dry_run;
    let mut answers = Answers::default();
    let queues = lists.iter().find(|(name, _)| is_dry && *name == QUEUES);
    let defined = queues.map_or_else(Names::new, |(_, list)| names(list));
    let tenants = lists.iter().find(|(name, _)| is_dry && *name == TENANTS);

    for (name, list) in lists {
        for (start, part) in parts(list) {
            let mut document = rest.clone();
            // An empty list is left out, because servers without topics reject that field.
            if !part.is_empty() {
                document[name] = [part, &dead_letter_queues(part, &defined)].concat().into();
            }
            if *name == SCHEDULES {
                document[QUEUES] = queues_of_schedules(part, &defined).into();
            }
            if let Some((_, tenants)) = tenants
                && *name == ROLES
                && !part.is_empty()
            {
                document[TENANTS] = accounts_of_roles(part, tenants).into();
            }

            if let [only] = part
                && bytes(&document) > REQUEST_BYTES_MAX
            {
                let Identity { account, name, .. } = Identity::from_item(only);
                answers
                    .refusals
                    .insert(format!("{account}/{name}: its settings exceed 2 MiB."));
                continue;
            }

            match post(operator, &document, query) {
                Ok(Answer { reply, .. }) => {
                    answers.differences.extend(reply.differences);
                    answers.warnings.extend(reply.warnings);
                    answers.destructive.extend(reply.destructive);
                    answers.foreseen.extend(reply.refusals);
                }
                Err(failure) if failure.kind == Kind::Usage && !is_dry => {
                    answers.refusals.insert(failure.cause);
                }
                Err(failure) => return Err(renumbered(failure, &format!("/{name}/"), |index| start + index)),
            }
        }
    }
    Ok(answers)
}

/// Returns name-only stubs for the dead-letter queues that `part` references but other parts define. A dry run creates
/// nothing, so the server would not otherwise know those queues.
fn dead_letter_queues(part: &[Value], defined: &Names) -> Vec<Value> {
    let own = names(part);
    let named = part.iter().filter_map(|queue| {
        let target = dead_letter_target(&redrive_policy(queue)?)?;
        Some((
            Identity::from_item(queue).account,
            Arn::parse(&target)?.resource.to_owned(),
        ))
    });

    let elsewhere: BTreeSet<_> = named
        .filter(|key| defined.contains(key) && !own.contains(key))
        .collect();
    let bare = |(account, name)| json!({ "account": account, "name": name });
    elsewhere.into_iter().map(bare).collect()
}

/// Returns name-only stubs for the queues that the schedules in `part` reference. A dry run needs these stubs, as
/// explained at [`dead_letter_queues`].
fn queues_of_schedules(part: &[Value], defined: &Names) -> Vec<Value> {
    let named: Names = part
        .iter()
        .map(Identity::from_item)
        .map(|schedule| (schedule.account, schedule.queue))
        .collect();
    let bare = |(account, name): &(String, String)| json!({ "account": account, "name": name });
    named.intersection(defined).map(bare).collect()
}

/// Returns the accounts that the roles in `part` reference. A dry run needs these accounts, as explained at
/// [`dead_letter_queues`].
fn accounts_of_roles(part: &[Value], tenants: &[Value]) -> Vec<Value> {
    let named = part
        .iter()
        .map(|role| Identity::from_item(role).account)
        .collect::<BTreeSet<_>>();
    let own = tenants
        .iter()
        .filter(|tenant| named.contains(&Identity::from_item(tenant).account));
    own.cloned().collect()
}

fn names(queues: &[Value]) -> Names {
    queues
        .iter()
        .map(Identity::from_item)
        .map(|queue| (queue.account, queue.name))
        .collect()
}

/// Cuts a list into parts, each with the index of its first item. An empty list is one part.
fn parts(list: &[Value]) -> Vec<(usize, &[Value])> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut part_bytes = 0;

    for (index, item_bytes) in list.iter().map(bytes).enumerate() {
        if index > start && part_bytes + item_bytes > PART_BYTES {
            parts.push((start, &list[start..index]));
            start = index;
            part_bytes = 0;
        }
        part_bytes += item_bytes;
    }

    parts.push((start, &list[start..]));
    parts
}

/// Splits each topic into pieces, each a copy of the topic with a request-sized share of its subscriptions. Returns
/// each piece's position in the file, and the pieces.
fn split_topics(topics: Vec<Value>) -> (Vec<PiecePosition>, Vec<Value>) {
    let mut positions = Vec::new();
    let mut pieces = Vec::new();
    for (index, mut topic) in topics.into_iter().enumerate() {
        let subscriptions = take_list(&mut topic, SUBSCRIPTIONS);
        for (first_subscription, part) in parts(&subscriptions) {
            if !part.is_empty() {
                topic[SUBSCRIPTIONS] = part.into();
            }
            positions.push(PiecePosition {
                topic: index,
                first_subscription,
            });
            pieces.push(topic.clone());
        }
    }
    (positions, pieces)
}

/// Translates a failure's JSON pointer from a topic piece to the matching position in the original file.
fn in_whole_topic(failure: Failure, positions: &[PiecePosition]) -> Failure {
    let Some(position) = item_of(&failure, "/topics/").and_then(|(piece, _)| positions.get(piece)) else {
        return failure;
    };
    let failure = renumbered(failure, "/topics/", |_| position.topic);
    let subscriptions = format!("/topics/{}/subscriptions/", position.topic);
    renumbered(failure, &subscriptions, |index| {
        position.first_subscription + index
    })
}

/// Applies `change` to the item index in a failure's JSON pointer, if the pointer starts with `list`.
fn renumbered(failure: Failure, list: &str, change: impl FnOnce(usize) -> usize) -> Failure {
    let Some((index, rest)) = item_of(&failure, list) else {
        return failure;
    };
    let pointer = format!("{list}{}{rest}", change(index));
    with_field(failure, &pointer)
}

/// Returns the item index that follows `list` in a failure's JSON pointer, and the rest of the pointer.
fn item_of<'a>(failure: &'a Failure, list: &str) -> Option<(usize, &'a str)> {
    let inner = field_of(failure)?.strip_prefix(list)?;
    let (index, rest) = inner.split_at(inner.find('/').unwrap_or(inner.len()));
    Some((index.parse().ok()?, rest))
}

/// Takes the items out of the list field `name`. A value that is not a list is left in place, for the server to reject.
fn take_list(document: &mut Value, name: &str) -> Vec<Value> {
    let list = document.get_mut(name).and_then(Value::as_array_mut);
    list.map(std::mem::take).unwrap_or_default()
}

/// Returns a copy of `item` with `field` removed from the object at `pointer`.
fn without(item: &Value, pointer: &str, field: &str) -> Value {
    let mut item = item.clone();
    if let Some(fields) = item.pointer_mut(pointer).and_then(Value::as_object_mut) {
        fields.remove(field);
    }
    item
}

fn bytes(value: &Value) -> usize {
    value.to_string().len()
}
