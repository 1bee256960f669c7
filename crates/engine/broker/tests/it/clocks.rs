//! The time that a running broker puts in entries and reports to other nodes. A wrong time ends leases early.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker::{Clock, ManualClock, OsClock};
use types::{Timestamp, WallTime};

use crate::node::text_of;
use crate::requests::key;
use crate::served::{poll_once, receive, send, until};
use crate::shared_log::{RunningBroker, SharedLog};

/// A clock whose wall time is the number of readings so far. Each reading briefly blocks the calling thread.
#[derive(Debug, Default)]
struct HaltingClock(AtomicU64);

impl Clock for HaltingClock {
    fn monotonic(&self) -> Duration {
        OsClock.monotonic()
    }

    fn wall(&self) -> WallTime {
        let reading = self.0.fetch_add(1, Ordering::SeqCst);
        std::thread::park_timeout(Duration::from_millis(1));
        WallTime::from_millis(reading)
    }
}

async fn leader(log: &SharedLog, clock: Arc<dyn Clock>) -> RunningBroker {
    let leader = log.start_with(0, clock);
    log.elect(Some(0));
    leader.leads().await;
    leader
        .broker
        .create_queue(key("q"), Vec::new(), Vec::new())
        .await
        .unwrap();
    leader
}

#[tokio::test]
async fn no_request_gets_a_timestamp_from_before_its_arrival() {
    const SENDS: usize = 30;

    let clock = Arc::new(HaltingClock::default());
    let leader = leader(&SharedLog::new(1), clock.clone()).await;

    for _ in 0..SENDS {
        let came = clock.0.load(Ordering::SeqCst);
        drop(poll_once(&mut Box::pin(send(
            leader.broker.clone(),
            came.to_string(),
        ))));
        until("the clock is read", || clock.0.load(Ordering::SeqCst) > came).await;
    }

    let mut seen = 0;
    while seen < SENDS {
        let received = receive(leader.broker.clone(), 20).await.unwrap();
        received.take.unwrap().delivered();
        for message in received.messages {
            let came: u64 = text_of(&message.content).parse().unwrap();
            assert!(message.delivery.sent.as_millis() >= came, "{came}");
            seen += 1;
        }
    }

    leader.stop();
}

#[tokio::test]
async fn a_follower_reports_the_leaders_time_instead_of_its_own() {
    let log = SharedLog::new(2);
    let [behind, ahead] = [(); 2].map(|()| Arc::new(ManualClock::new(WallTime::from_millis(1))));
    let follower = log.start_with(1, ahead.clone());
    ahead.advance(Duration::from_secs(60));
    let leader = leader(&log, behind).await;

    until("it goes by the leader's entries", || {
        follower.broker.time() == Some(Timestamp::ZERO)
    })
    .await;

    follower.stop();
    leader.stop();
}
