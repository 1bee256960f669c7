//! Text search in job inputs. There is no index, so each search reads a limited number of inputs.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use broker::{Broker, BrokerError};
use futures_util::future::join_all;
use job_core::JobId;
use types::QueueKey;

use crate::jobs::inputs::{BATCH, with_input};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, refused};
use crate::protocol::rule::Rule;
use crate::protocol::search_text::SearchText;
use crate::state::audit_log::{AuditLog, AuditNote};

/// Maximum length of the search text.
const TEXT_BYTES_MAX: usize = 1_024;

/// A case-insensitive search for a text in job inputs.
pub(crate) struct InputSearch {
    text: SearchText,
}

impl InputSearch {
    /// Creates a search. Rejects a caller who may not read bodies, because the matches alone would reveal an input.
    pub(crate) fn new(caller: &Caller, text: &str) -> Result<Self, AdminAnswer> {
        caller.require_bodies()?;
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid(
                "the search text is too long",
                format!("the limit is {TEXT_BYTES_MAX} bytes"),
                "search for a part of it",
            )
            .with_rule(&Rule::new("search_text").with_max(TEXT_BYTES_MAX)));
        }
        Ok(Self {
            text: SearchText::new(text),
        })
    }

    /// Searches `jobs` in order, and returns for each searched job whether its input matches.
    ///
    /// Stops early once `time` has passed or `enough` jobs have matched, so the result may be shorter than `jobs`.
    pub(crate) async fn run(
        &self,
        audit: &AuditLog,
        broker: &Broker,
        caller: &Caller,
        jobs: &[(QueueKey, JobId)],
        enough: usize,
        time: Duration,
    ) -> Result<Vec<bool>, AdminAnswer> {
        let accounts: BTreeSet<_> = jobs.iter().map(|(key, _)| key.tenant).collect();
        for account in accounts {
            let note = AuditNote {
                action: "jobs.search",
                target: &account.to_string(),
                detail: "",
            };
            audit.note_once_a_minute(caller, note).await?;
        }

        let began = Instant::now();
        let mut results = Vec::new();
        let mut found = 0;
        for batch in jobs.chunks(BATCH) {
            let reads: Vec<_> = batch
                .iter()
                .map(|(key, id)| self.matches(broker, key, id))
                .collect();
            for result in join_all(reads).await {
                let matches = result.map_err(|error| refused(&error))?;
                found += usize::from(matches);
                results.push(matches);
            }

            if found >= enough || began.elapsed() >= time {
                break;
            }
        }

        Ok(results)
    }

    async fn matches(&self, broker: &Broker, key: &QueueKey, id: &JobId) -> Result<bool, BrokerError> {
        let contains = |input: &str| self.text.is_in(input);
        Ok(with_input(broker, key, id, contains).await? == Some(true))
    }
}
