//! A pending row, and the job that it describes.

use std::sync::LazyLock;

pub(crate) use job_core::options::outbox_row::OPTIONS_BYTES_MAX;
use job_core::options::outbox_row::{PAYLOAD_BYTES_MAX, option_names};
use rest_model::submission::Submission;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::cells::Cells;
use crate::error::Error;

/// Maximum stored size of a payload that is read at all. In a UTF-16 database, text takes up to twice as many bytes as
/// in UTF-8.
pub(crate) const STORED_BYTES_MAX: usize = 2 * PAYLOAD_BYTES_MAX;
/// The separator after which the rest of the column `job_id` only makes a row unique. The table has one row for each
/// `job_id`, so a further submission of an id needs such a suffix. No valid id has a space.
pub(crate) const AGAIN: &str = " again:";
/// The error message for a row with an unknown option.
static KNOWN_OPTIONS: LazyLock<String> = LazyLock::new(|| {
    let mut names: Vec<_> = option_names().collect();
    let last = names.pop().unwrap_or_default();
    format!("options can have {} and {last}.", names.join(", "))
});
/// The columns that a [`Row`] is read from.
const COLUMNS: [&str; 10] = [
    "id",
    "queue",
    "job_id",
    "kind",
    "payload_version",
    "payload",
    "order_key",
    "run_at",
    "created_at",
    "options",
];

/// A pending row. The type has no `Debug`, because it holds the payload.
#[derive(Default, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: i64,
    pub(crate) queue: String,
    pub(crate) job_id: String,
    pub(crate) kind: String,
    /// The payload version, as an untyped value because SQLite lets a writer store anything in the column.
    pub(crate) payload_version: Value,
    /// The payload, or `None` if the payload is too large to read.
    pub(crate) payload: Option<String>,
    pub(crate) order_key: Option<String>,
    pub(crate) run_at: Option<String>,
    pub(crate) created_at: String,
    /// Further fields of the job, as a JSON object.
    pub(crate) options: Option<String>,
    /// The reason that the row could not be read as stored, if any.
    #[serde(skip)]
    pub(crate) defect: Option<String>,
    /// The unique key, if the row has the option `replace`.
    #[serde(skip)]
    pub(crate) replaced_key: Option<String>,
}

impl Row {
    /// Reads a row. A row with invalid text or a missing value gets a `defect`, and is later rejected like any invalid
    /// row.
    pub(crate) fn read(mut cells: Cells) -> Result<Self, Error> {
        let mut defect = cells
            .not_utf8
            .map(|column| format!("{} is not UTF-8.", COLUMNS[column]));

        for (name, value) in COLUMNS.into_iter().zip(&mut cells.values) {
            let is_valid = match name {
                "id" | "payload_version" => true,
                "payload" | "order_key" | "run_at" | "options" => value.is_string() || value.is_null(),
                _ => value.is_string(),
            };
            if !is_valid {
                defect.get_or_insert_with(|| format!("{name} is not text."));
                *value = value.to_string().into();
            }
        }

        let row: Self = cells.parse()?;
        Ok(Self {
            defect,
            replaced_key: row.options.as_deref().and_then(replaced_key),
            ..row
        })
    }

    /// Returns the column `job_id` without any suffix that begins with [`AGAIN`].
    pub(crate) fn submitted_id(&self) -> &str {
        self.job_id.split_once(AGAIN).map_or(&self.job_id, |(id, _)| id)
    }

    /// Returns the job to submit, or the error code and message if the row is invalid.
    pub(crate) fn submission(&self, source: &str) -> Result<Value, (&'static str, &str)> {
        if let Some(defect) = &self.defect {
            return Err(("invalid", defect));
        }

        let body = match self
            .payload
            .as_deref()
            .filter(|text| text.len() <= PAYLOAD_BYTES_MAX)
        {
            None => return Err(("too_large", "The payload is larger than 1 MiB.")),
            Some("") => return Err(("invalid", "The payload is empty.")),
            Some(payload) => payload,
        };

        let version = u32::deserialize(&self.payload_version);
        let version = version.map_err(|_| ("invalid", "payload_version must be a positive integer."))?;
        let columns: Submission<'_> = Submission {
            id: Some(self.submitted_id().into()),
            kind: Some(self.kind.as_str().into()),
            body: Some(body.into()),
            payload_version: Some(version),
            run_at: self.run_at.as_deref().map(Into::into),
            source: Some(source.into()),
            created: Some(self.created_at.as_str().into()),
            ..Submission::default()
        };

        // An older server rejects a field that it does not know, even if the field is null.
        let mut job = json!(columns);
        if let Some(fields) = job.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        for (name, value) in self.options()? {
            job[name] = value;
        }

        // A FIFO queue needs a group. A row with neither an order key nor a group depends on no other row, so the job
        // id becomes its group.
        if self.queue.ends_with(".fifo") && (self.order_key.is_some() || job["group"].is_null()) {
            job["group"] = self
                .order_key
                .as_deref()
                .unwrap_or_else(|| self.submitted_id())
                .into();
        }
        Ok(job)
    }

    /// Returns the options that are set. The server checks their values.
    fn options(&self) -> Result<Map<String, Value>, (&'static str, &str)> {
        let options = serde_json::from_str::<Option<Map<_, _>>>(self.options.as_deref().unwrap_or("null"));
        let options = options.map_err(|_| ("invalid", "options must be a JSON object of at most 64 KiB."))?;
        let mut options = options.unwrap_or_default();
        options.retain(|_, value| !value.is_null());

        if options
            .keys()
            .all(|name| option_names().any(|known| known == name))
        {
            Ok(options)
        } else {
            Err(("invalid", &KNOWN_OPTIONS))
        }
    }

    /// Returns whether the two rows must be published in order.
    pub(crate) fn shares_order_with(&self, other: &Self) -> bool {
        self.order_key.is_some() && self.order_key == other.order_key && self.queue == other.queue
    }
}

/// Returns the unique key in the column `options`, if the options include `replace`.
pub(crate) fn replaced_key(options: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Replacing {
        replace: bool,
        unique_key: String,
    }

    let options: Replacing = serde_json::from_str(options).ok()?;
    options.replace.then_some(options.unique_key)
}
