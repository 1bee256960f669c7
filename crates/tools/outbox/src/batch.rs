//! Selection of the rows that are submitted in one call.
//!
//! The server accepts or rejects each job of a call separately. If two rows with the same order key were in one call,
//! the server could reject the first and accept the second, which would break their order. So a call has at most one
//! row of each key. The same holds for rows that replace the holder of one unique key, whose last payload must win.

use std::collections::BTreeSet;

use crate::row::Row;

pub(crate) const CALL_BYTES_MAX: usize = 1 << 20;
/// Upper bound on the size of a valid job's fields, excluding the payload and the options.
const OVERHEAD_BYTES: usize = 1024;

/// Removes the next batch from `rows`: the first row regardless of size, plus further rows for the same queue that fit
/// the size limit and have distinct keys.
pub(crate) fn take(rows: &mut Vec<Row>, bytes_max: usize) -> Vec<Row> {
    let queue = rows.first().map(|row| row.queue.clone());
    let mut order_keys = BTreeSet::new();
    let mut replaced_keys = BTreeSet::new();
    let mut bytes = 0;

    let fits = |row: &mut Row| {
        if queue.as_ref() != Some(&row.queue) || bytes > bytes_max {
            return false;
        }

        // Both keys are recorded, because a row that waits for one key holds back the later rows of its other key.
        let follows_order = row.order_key.clone().is_some_and(|key| !order_keys.insert(key));
        let follows_replacement = row
            .replaced_key
            .clone()
            .is_some_and(|key| !replaced_keys.insert(key));
        if follows_order || follows_replacement {
            return false;
        }

        let is_first = bytes == 0;
        bytes += OVERHEAD_BYTES
            + row.options.as_ref().map_or(0, String::len)
            + serde_json::to_vec(&row.payload)
                .expect("text always encodes")
                .len();
        is_first || bytes <= bytes_max
    };

    rows.extract_if(.., fits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rows: &[(&str, Option<&str>, &str)], expected: &[&[i64]]) {
        let rows = rows.iter().zip(1..).map(|(&(queue, key, payload), id)| Row {
            id,
            queue: queue.to_owned(),
            order_key: key.map(str::to_owned),
            payload: Some(payload.to_owned()),
            ..Row::default()
        });
        let mut rows: Vec<_> = rows.collect();
        for ids in expected {
            let batch = take(&mut rows, CALL_BYTES_MAX);
            assert_eq!(batch.iter().map(|row| row.id).collect::<Vec<_>>(), *ids);
        }
        assert!(rows.is_empty());
    }

    #[test]
    fn a_call_has_one_queue_and_one_row_of_each_key() {
        let a = ("q", Some("a"), "1");
        let b = ("q", Some("b"), "1");
        let free = ("q", None, "1");
        check(
            &[a, a, ("other", Some("b"), "1"), b, free, free, b],
            &[&[1, 4, 5, 6], &[2, 7], &[3]],
        );
    }

    #[test]
    fn a_row_that_waits_for_one_key_holds_back_its_other_key() {
        let keys = [
            (None, Some("k")),
            (Some("a"), Some("k")),
            (Some("a"), Some("l")),
            (None, Some("l")),
            (None, Some("m")),
        ];
        let rows = keys
            .into_iter()
            .zip(1..)
            .map(|((order_key, replaced_key), id)| Row {
                id,
                order_key: order_key.map(str::to_owned),
                replaced_key: replaced_key.map(str::to_owned),
                ..Row::default()
            });
        let mut rows: Vec<_> = rows.collect();

        for ids in [&[1, 5][..], &[2], &[3], &[4]] {
            let batch = take(&mut rows, CALL_BYTES_MAX);
            assert_eq!(batch.iter().map(|row| row.id).collect::<Vec<_>>(), ids);
        }
    }

    #[test]
    fn escaped_bytes_count_and_small_rows_do_not_overtake() {
        let quotes = "\"".repeat(600_000);
        let small = ("q", None, "1");
        let large = ("q", Some("a"), &*quotes);
        check(
            &[small, large, ("q", Some("a"), "1"), small],
            &[&[1], &[2], &[3, 4]],
        );
    }
}
