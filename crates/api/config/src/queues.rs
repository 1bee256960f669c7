//! Validates the declared queues, and sorts them into an order in which they can be created.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use types::limits::{RETENTION_SECONDS, RETENTION_SECONDS_DEFAULT};
use types::{QueueAddress, QueueKey, QueueName, TenantId, max_wait};

use crate::declared_option::{DeclaredOption, Kind};
use crate::duration::{duration_text, range_text};
use crate::error::ConfigError;
use crate::file::{Fields, File, QueueTable};
use crate::origin::Origin;
use crate::raw_options::RawOptions;
use crate::table::{QUEUES, queue as table};

/// Maximum number of tags per queue. This limit and the two length limits below match SQS.
pub(crate) const TAGS_MAX: usize = 50;
const TAG_KEY_CHARACTERS_MAX: usize = 128;
const TAG_VALUE_CHARACTERS_MAX: usize = 256;

/// A queue that is created at startup if it is missing. Fields that are `None` get the SQS default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueOptions {
    /// The queue's account and name.
    pub key: QueueKey,
    /// Time for which a received message is hidden.
    pub visibility_seconds: Option<u32>,
    /// Time for which a message is hidden after it is sent.
    pub delay_seconds: Option<u32>,
    /// Time for which a message is retained.
    pub retention_seconds: Option<u32>,
    /// Retention period of a dead-letter queue that no table declares. Unlike `retention_seconds`, this value is not
    /// compared with an existing queue.
    pub initial_retention_seconds: Option<u32>,
    /// Default time that a receive waits for messages.
    pub wait_seconds: Option<u32>,
    /// Maximum size of a message.
    pub message_bytes_max: Option<u32>,
    /// Whether messages are deduplicated by their body.
    pub content_based_deduplication: Option<bool>,
    /// The dead-letter queue, and the number of receives after which a message moves there.
    pub dead_letters: Option<(QueueName, u32)>,
    /// Tags in the order of their keys.
    pub tags: Vec<(String, String)>,
    /// The location of the table that declares the queue. For an implicitly created queue, the location of the table
    /// that refers to it.
    pub origin: Origin,
}

impl QueueOptions {
    pub(crate) fn plain(key: QueueKey, origin: Origin) -> Self {
        Self {
            key,
            visibility_seconds: None,
            delay_seconds: None,
            retention_seconds: None,
            initial_retention_seconds: None,
            wait_seconds: None,
            message_bytes_max: None,
            content_based_deduplication: None,
            dead_letters: None,
            tags: Vec::new(),
            origin,
        }
    }

    /// Returns the options of a dead-letter queue that no table declares. A dead-lettered message keeps its age, so
    /// the queue gets the maximum retention period.
    pub(crate) fn implied_dead_letter_queue(key: QueueKey, origin: Origin) -> Self {
        Self {
            initial_retention_seconds: Some(*RETENTION_SECONDS.end()),
            ..Self::plain(key, origin)
        }
    }

    /// Returns the retention period that the queue gets when it is created.
    fn retention(&self) -> Duration {
        let seconds = self.retention_seconds.or(self.initial_retention_seconds);
        Duration::from_secs(seconds.unwrap_or(RETENTION_SECONDS_DEFAULT).into())
    }

    fn dead_letter_key(&self) -> Option<QueueKey> {
        let (name, _) = self.dead_letters.as_ref()?;
        let tenant = self.key.tenant;
        let name = name.clone();
        Some(QueueKey { tenant, name })
    }
}

/// Collects the queues of the file, the preset and the `queues` option. If several sources declare a queue, the first
/// wins.
pub(crate) fn gather(
    file: &File,
    preset: &File,
    account: TenantId,
    raw: &RawOptions,
    warnings: &mut Vec<String>,
) -> Result<Vec<QueueOptions>, ConfigError> {
    let origin = raw.origin(&QUEUES);
    let mut listed = QueueTable::listed(raw.text(&QUEUES).unwrap_or_default(), &origin);
    if account != TenantId::DEV {
        for queue in &mut listed {
            queue.set(&table::ACCOUNT, account.to_string(), &origin);
        }
    }

    let mut queues = [check(&file.queues)?, check(&preset.queues)?, check(&listed)?].concat();
    let mut seen = BTreeSet::new();
    queues.retain(|queue| seen.insert(queue.key.clone()));

    warnings.extend(retention_warnings(&queues));
    Ok(queues)
}

/// Returns a warning for each queue whose dead-letter queue has a shorter retention period.
fn retention_warnings(queues: &[QueueOptions]) -> Vec<String> {
    let by_key: BTreeMap<&QueueKey, &QueueOptions> = queues.iter().map(|queue| (&queue.key, queue)).collect();

    let warnings = queues.iter().filter_map(|source| {
        let dead = by_key.get(&source.dead_letter_key()?)?;
        if dead.retention() >= source.retention() {
            return None;
        }

        Some(format!(
            "the dead-letter queue \"{}\" keeps messages for {}, less than the {} of its source \"{}\", \
             so dead letters can expire early: set its retention = \"14d\" ({})",
            dead.key.name,
            duration_text(dead.retention()),
            duration_text(source.retention()),
            source.key.name,
            dead.origin,
        ))
    });
    warnings.collect()
}

/// Validates the tables, and returns the queues, with each queue listed after its dead-letter queue.
pub(crate) fn check(tables: &[QueueTable]) -> Result<Vec<QueueOptions>, ConfigError> {
    let mut queues: BTreeMap<QueueKey, QueueOptions> = BTreeMap::new();
    let mut keys = Vec::with_capacity(tables.len());
    let mut implied = BTreeSet::new();

    for table in tables {
        let queue = check_one(table)?;
        if let Some(other) = queues.get(&queue.key) {
            return Err(ConfigError::new(
                format!("the queue \"{}\" is declared twice", queue.key.name),
                "queue names are unique within an account",
                "remove one of the two",
            )
            .at(other.origin.clone())
            .at(queue.origin));
        }

        if !table.takes_any_dlq {
            implied.extend(queue.dead_letter_key());
        }
        keys.push(queue.key.clone());
        queues.insert(queue.key.clone(), queue);
    }

    let mut ordered = Vec::with_capacity(queues.len());
    let mut taken = BTreeSet::new();
    for key in keys {
        // Follow the chain of dead-letter queues. Stop at a queue that was already visited, because the chain can be a
        // cycle.
        let mut chain = Vec::new();
        let mut next = queues.remove(&key);
        while let Some(queue) = next {
            taken.insert(queue.key.clone());
            next = queue.dead_letter_key().and_then(|dead| {
                let is_new = implied.contains(&dead) && !taken.contains(&dead);
                let named = queues.remove(&dead);
                let implied_queue = || QueueOptions::implied_dead_letter_queue(dead, queue.origin.clone());
                named.or_else(|| is_new.then(implied_queue))
            });
            chain.push(queue);
        }

        ordered.extend(chain.into_iter().rev());
    }

    Ok(ordered)
}

fn check_one(table: &QueueTable) -> Result<QueueOptions, ConfigError> {
    let account = parse(&table.fields, &table::ACCOUNT, |text| text.parse().ok())?;
    let named = parse(&table.fields, &table::NAME, address)?;
    let tenant = account
        .or(named.and_then(|(tenant, _)| tenant))
        .unwrap_or(TenantId::DEV);

    let name = queue_name(&table.fields, &table::NAME, tenant)?.ok_or_else(|| {
        ConfigError::new(
            "a [[queue]] has no name",
            "every queue needs one",
            "add name = \"orders\"",
        )
        .at(table.origin.clone())
    })?;

    let deduplication = &table::CONTENT_BASED_DEDUPLICATION;
    let content_based_deduplication = parse(&table.fields, deduplication, |text| input::boolean(text).ok())?;
    if content_based_deduplication.is_some() && !name.is_fifo() {
        let what = format!("the queue \"{name}\" cannot deduplicate messages");
        return Err(ConfigError::new(
            what,
            "only a FIFO queue can, and its name ends with .fifo",
            format!("call it \"{name}.fifo\", or leave out content_based_deduplication"),
        )
        .at(table.fields[deduplication.name].origin.clone()));
    }

    Ok(QueueOptions {
        visibility_seconds: seconds(&table.fields, &table::VISIBILITY)?,
        delay_seconds: seconds(&table.fields, &table::DELAY)?,
        retention_seconds: seconds(&table.fields, &table::RETENTION)?,
        wait_seconds: seconds(&table.fields, &table::WAIT)?,
        message_bytes_max: number(table, &table::MAX_MESSAGE_BYTES)?,
        content_based_deduplication,
        dead_letters: dead_letters(table, tenant, &name)?,
        tags: tags(table)?,
        ..QueueOptions::plain(QueueKey { tenant, name }, table.origin.clone())
    })
}

fn dead_letters(
    table: &QueueTable,
    tenant: TenantId,
    name: &QueueName,
) -> Result<Option<(QueueName, u32)>, ConfigError> {
    let dead = queue_name(&table.fields, &table::DLQ_QUEUE, tenant)?;
    let max_receives = number(table, &table::DLQ_MAX_RECEIVES)?;

    let refuse = |what: String, cause: &str| {
        let hint = "write dlq = { queue = \"orders-dlq\", max_receives = 5 }";
        Err(ConfigError::new(what, cause, hint).at(table.origin.clone()))
    };

    match (dead, max_receives) {
        (Some(dead), Some(_)) if dead.is_fifo() != name.is_fifo() && !table.takes_any_dlq => refuse(
            format!("\"{dead}\" cannot be the dead-letter queue of \"{name}\""),
            "both must be FIFO queues, or neither",
        ),
        (Some(dead), Some(max_receives)) => Ok(Some((dead, max_receives))),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => refuse(
            format!("the dlq of the queue \"{name}\" is not complete"),
            "it needs queue and max_receives",
        ),
    }
}

pub(crate) fn is_tag(key: &str, value: &str) -> bool {
    (1..=TAG_KEY_CHARACTERS_MAX).contains(&key.chars().count())
        && value.chars().count() <= TAG_VALUE_CHARACTERS_MAX
}

/// Returns the declared tags, and the tag that stores `max_wait`.
fn tags(table: &QueueTable) -> Result<Vec<(String, String)>, ConfigError> {
    if table.tags.contains_key(max_wait::TAG) {
        return Err(ConfigError::new(
            format!("the tag {} cannot be declared", max_wait::TAG),
            "the field max_wait sets it",
            "write max_wait = \"5m\" instead",
        )
        .at(table.origin.clone()));
    }

    let mut tags = table.tags.clone();
    if let Some(wait) = seconds(&table.fields, &table::MAX_WAIT)? {
        tags.insert(max_wait::TAG.to_owned(), wait.to_string());
    }

    if tags.len() > TAGS_MAX || !tags.iter().all(|(key, value)| is_tag(key, value)) {
        return Err(ConfigError::new(
            "a queue cannot have these tags",
            "a queue has at most 50, with keys of 1 to 128 characters and values of at most 256",
            "remove or shorten some",
        )
        .at(table.origin.clone()));
    }
    Ok(tags.into_iter().collect())
}

/// Reads a field that names a queue of this account, by its name, its URL or its ARN.
pub(crate) fn queue_name(
    fields: &Fields,
    option: &DeclaredOption,
    tenant: TenantId,
) -> Result<Option<QueueName>, ConfigError> {
    match parse(fields, option, address)? {
        Some((Some(other), _)) if other != tenant => Err(ConfigError::new(
            format!("{} names a queue of account {other}", option.name),
            format!("its table belongs to account {tenant}"),
            format!("give the queue's name alone, or set account = \"{other}\""),
        )
        .at(fields[option.name].origin.clone())),
        found => Ok(found.map(|(_, name)| name)),
    }
}

/// Parses a queue's name, URL or ARN. Rejects an account that is not twelve digits, because `orders/eu` would otherwise
/// silently declare the queue `eu`.
fn address(text: &str) -> Option<(Option<TenantId>, QueueName)> {
    let address = QueueAddress::parse(text.trim()).ok()?;
    let tenant = address.tenant();
    (tenant.is_some() == address.account.is_some()).then_some((tenant, address.name))
}

/// Parses a field with `parse`. Returns `Ok(None)` if the field is absent, and an error if `parse` rejects the text.
pub(crate) fn parse<T>(
    fields: &Fields,
    option: &DeclaredOption,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, ConfigError> {
    let Some(value) = fields.get(option.name) else {
        return Ok(None);
    };
    let refuse = || {
        let what = format!("{} cannot be \"{}\"", option.name, value.text.escape_debug());
        let cause = option.kind.unreadable(&value.text);
        let cause = cause.unwrap_or_else(|| format!("must be {}", form(option)));
        ConfigError::new(what, format!("it {cause}"), "correct the value").at(value.origin.clone())
    };
    parse(&value.text).map(Some).ok_or_else(refuse)
}

/// Describes the values that a field accepts. Durations must be whole seconds, as in SQS.
pub(crate) fn form(option: &DeclaredOption) -> String {
    if let Kind::Duration(range) = &option.kind {
        return format!(
            "a time in whole seconds {}",
            range_text(range, &["10s", "5m", "1h30m"])
        );
    }
    option.kind.to_string()
}

/// Parses a field that holds a duration in whole seconds.
pub(crate) fn seconds(fields: &Fields, option: &DeclaredOption) -> Result<Option<u32>, ConfigError> {
    parse(fields, option, |text| {
        let Kind::Duration(range) = &option.kind else {
            return None;
        };
        let time = input::duration(text).ok().filter(|time| range.contains(time))?;
        let seconds = time.as_secs();
        (time == Duration::from_secs(seconds)).then(|| u32::try_from(seconds).ok())?
    })
}

fn number(table: &QueueTable, option: &DeclaredOption) -> Result<Option<u32>, ConfigError> {
    parse(&table.fields, option, |text| option.kind.number(text))
}
