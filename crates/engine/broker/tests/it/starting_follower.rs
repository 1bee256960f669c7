//! A follower that has just started encrypts like the other nodes.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};

use broker::Broker;
use queue_core::LEVEL;

use crate::encrypted_texts::{PAYLOAD, put};
use crate::encryption::start_encrypting;
use crate::requests::key;
use crate::served::until;
use crate::shared_log::{RunningBroker, SharedLog};

/// A waker that blocks the commit thread right after waking a task with the first entries of the log, as a busy machine
/// can.
struct StallingWaker {
    task: Waker,
    follower: Broker,
    resume: Arc<std::sync::Mutex<mpsc::Receiver<()>>>,
}

impl Wake for StallingWaker {
    fn wake(self: Arc<Self>) {
        self.task.wake_by_ref();

        let has_first_entries = self.follower.knows_handles().is_ok();
        if has_first_entries && std::thread::current().name() == Some("commit") {
            // Returns when the test drops the sender.
            let _ = self.resume.lock().unwrap().recv();
        }
    }
}

/// Returns a follower that has not received any entry, and its leader with a queue and a data key.
async fn follower_without_state() -> (SharedLog, RunningBroker, RunningBroker) {
    let log = SharedLog::new(2);
    log.hold_up(0, true);
    let [follower, leader] = start_encrypting(&log, [1, 1]);

    log.elect(Some(1));
    leader.leads().await;
    let created = leader.broker.create_queue(key("q"), Vec::new(), Vec::new());
    created.await.unwrap();
    put(&leader.broker, "q", "an earlier payload").await.unwrap();

    (log, follower, leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn texts_are_encrypted_while_the_commit_thread_stalls_after_catching_up() {
    let (log, follower, leader) = follower_without_state().await;
    let (stall, resume) = mpsc::channel();
    let resume = Arc::new(std::sync::Mutex::new(resume));
    let forwarded = log.forwarded();

    let broker = follower.broker.clone();
    let mut caught_up = pin!(broker.has_caught_up());
    let catch_up = poll_fn(|context| {
        let waker = Waker::from(Arc::new(StallingWaker {
            task: context.waker().clone(),
            follower: follower.broker.clone(),
            resume: resume.clone(),
        }));
        caught_up.as_mut().poll(&mut Context::from_waker(&waker))
    });

    let deliver_entries = async {
        until("the follower contacts the leader", || log.forwarded() > forwarded).await;
        // One more commit of the leader, so that the follower has its response by now and waits for the log.
        put(&leader.broker, "q", "another payload").await.unwrap();
        log.hold_up(0, false);
    };
    tokio::join!(catch_up, deliver_entries).0.unwrap();

    let level = follower.broker.feature_level();
    let stored = put(&follower.broker, "q", PAYLOAD).await;
    drop(stall);

    stored.unwrap();
    assert!(!log.contains(PAYLOAD), "the text is in the log unencrypted");
    assert_eq!(level, LEVEL);

    follower.stop();
    leader.stop();
}
