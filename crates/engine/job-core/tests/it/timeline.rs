//! Timelines against a plain vector.

use job_core::limits::{EVENTS_MAX, FIRST_EVENTS};
use job_core::{Event, EventKind, Timeline, Word};
use proptest::prelude::*;
use types::WallTime;

proptest! {
    #[test]
    fn the_first_and_the_last_events_are_kept(
        events in prop::collection::vec((0..EventKind::ALL.len(), any::<u32>(), any::<u64>(), 0..3_usize), 0..150),
        taken_back in prop::collection::vec(0..EventKind::ALL.len(), 0..5),
    ) {
        let mut timeline = Timeline::default();
        let mut expected = Vec::new();
        let mut now = 0;
        let words = [None, Some(Word::known("timeout")), Some("w".repeat(64).parse().unwrap())];
        for (kind, later, number, word) in &events {
            now += u64::from(*later);
            let at = WallTime::from_millis(now);
            timeline.push(EventKind::ALL[*kind], at, *number, words[*word].as_ref());
            expected.push(Event { kind: EventKind::ALL[*kind], at, number: *number, word: words[*word].as_deref() });
        }
        let left_out = events.len().saturating_sub(EVENTS_MAX);
        if left_out > 0 {
            expected.drain(FIRST_EVENTS..FIRST_EVENTS + left_out);
        }
        for kind in taken_back {
            let kind = EventKind::ALL[kind];
            let at = expected.iter().rposition(|event| event.kind == kind);
            prop_assert_eq!(timeline.take_back(kind), at.map(|at| expected.remove(at)).is_some());
        }
        prop_assert_eq!(timeline.iter().collect::<Vec<_>>(), expected);
        prop_assert_eq!(timeline.left_out() as usize, left_out);
    }
}

#[test]
fn the_stored_numbers_of_events_stay() {
    for (number, kind) in EventKind::ALL.iter().enumerate() {
        assert_eq!(*kind as usize, number, "{}", kind.name());
    }
    assert_eq!(EventKind::ALL.len(), 29);
}
