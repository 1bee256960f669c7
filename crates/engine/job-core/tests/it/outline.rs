//! An outline that follows a changing ledger against a plain list of its jobs.

use std::collections::BTreeSet;

use job_core::{Failure, FailureClass, Home, Job, Ledger, Outline, Selection, State, Word};
use proptest::prelude::*;
use types::{QueueId, Slot, Timestamp};

use crate::{moment, new_job};

fn home(queue: u64) -> Home {
    Home {
        queue: QueueId(queue),
        generation: 0,
    }
}

/// Returns the ids that a selection finds, asking for one small page after another.
fn paged(
    outline: &mut Outline,
    ledger: &Ledger,
    homes: &BTreeSet<Home>,
    state: Option<State>,
) -> Vec<String> {
    let snapshot = ledger.snapshot();
    let mut ids = Vec::new();
    let mut selection = Selection {
        is_unfinished: false,
        state,
        ..Selection::default()
    };
    loop {
        let page = outline.newest(&snapshot, homes, &selection, None, 37);
        ids.extend(page.iter().map(|(.., job)| job.spec.id.to_string()));
        selection.before = page.last().map(|(position, ..)| *position);
        if page.is_empty() {
            return ids;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    #[test]
    fn pages_have_each_job_once_and_the_newest_first(
        // Queues 1 and 65 share a bit. Times repeat, and go back as those of an outbox do.
        jobs in prop::collection::vec((prop::sample::select(vec![1_u64, 2, 65]), 0..30_usize), 130..300),
        failing in prop::collection::vec(any::<prop::sample::Index>(), 4),
    ) {
        let mut ledger = Ledger::default();
        let mut outline = Outline::default();
        let homes = BTreeSet::from([home(1)]);
        let mut rows = Vec::new();
        let mut own = Vec::new();
        for (number, (queue, late)) in jobs.into_iter().enumerate() {
            let id = format!("job-{number}");
            let step = number / 4 + late;
            let row = ledger.add(home(queue), Job::new(new_job(&id), 10, moment(step)), Slot(number as u32));
            rows.push(row);
            own.extend((queue == 1).then_some((step, number, row, id)));
            if number % 50 == 0 {
                outline.follow(&ledger.snapshot());
            }
        }
        own.sort_by(|one, other| other.cmp(one));
        for index in failing {
            // No snapshot is held here, so the rows change in place.
            ledger.change(*index.get(&rows), Timestamp::ZERO, |job| {
                let failure = Failure::new(FailureClass::Permanent, Word::known("broken"), "");
                job.deliver(true, None, moment(200)).and_then(|()| job.fail(failure, None, moment(200))).is_ok()
            });
            for state in [None, Some(State::Quarantined)] {
                let wanted = own.iter().filter(|(_, _, row, _)| state.is_none_or(|state| state == ledger.state(*row)));
                let wanted: Vec<_> = wanted.map(|(.., id)| id.clone()).collect();
                prop_assert_eq!(paged(&mut outline, &ledger, &homes, state), wanted);
            }
            let snapshot = ledger.snapshot();
            let count: u64 = outline.quarantines(&snapshot, &homes).iter().map(|(_, found)| found.count).sum();
            prop_assert_eq!(count, ledger.counts(home(1))[State::Quarantined as usize]);
        }
    }
}
