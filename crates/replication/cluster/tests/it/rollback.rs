//! A majority that is restored from older copies of the data cannot overwrite a node that has the newer entries.

use std::sync::Arc;

use crate::group::Group;
use crate::raft::{commit, texts};

fn numbered(name: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{name} {number}")).collect()
}

#[test]
fn a_restarted_node_refuses_a_leader_that_lacks_its_entries_and_keeps_them() {
    // The new leader's log is either shorter or longer than the log of node `kept`.
    for later in [0, 30] {
        let mut group = Group::form(&[1, 2, 3]);
        let leader = group.leader(&[]);
        let kept = leader % 3 + 1;
        let behind = (leader + 1) % 3 + 1;
        group.stop(behind);

        let older = group.image(leader);
        let acknowledged = numbered("acknowledged", 10);
        commit(&mut group, leader, acknowledged.clone());
        group
            .member(kept)
            .wait("all entries", |member| member.seen.entries.len() == 10);

        // The commit position is written before any later entry, so committing one more entry proves that the
        // position is stored.
        let last = group.member(leader).node.view().applied;
        group
            .member(kept)
            .wait("it is stored", |member| member.node.stored_as_committed() >= last);
        commit(&mut group, leader, ["last".to_owned()]);

        group.stop(kept);
        group.stop(leader);

        // Form a majority that lacks the acknowledged entries.
        group.set_disk(leader, older);
        group.start(leader);
        group.start(behind);
        let forgetful = group.leader(&[]);
        commit(&mut group, forgetful, numbered("later", later));

        group.start(kept);
        let switch = Arc::clone(&group.switch);
        group.member(kept).wait("it refuses", |_| {
            switch.contradicted.lock().unwrap().contains(&kept)
        });
        assert_eq!(texts(&group, kept), [""; 0], "it applies nothing of that leader");

        group.stop(kept);
        let stored = group.stored_commands(kept);
        assert_eq!(
            stored[..10],
            acknowledged.iter().map(String::as_bytes).collect::<Vec<_>>()
        );
    }
}

#[test]
fn a_node_with_a_later_term_gives_way_to_the_majority_that_serves() {
    for later in [1, 30] {
        let mut group = Group::form(&[1, 2, 3]);
        let first = group.leader(&[]);
        commit(&mut group, first, numbered("before", 1));
        for id in [1, 2, 3] {
            group
                .member(id)
                .wait("the entry", |member| member.seen.entries.len() == 1);
        }

        let older = [1, 2].map(|id| (id, group.image(id)));
        // Each leadership transfer begins a new term.
        for round in 0..4 {
            let leader = group.leader(&[]);
            commit(&mut group, leader, numbered(&format!("round {round}"), 2));
            let node = group.members[&leader].node.clone();
            group.runtime.block_on(node.transfer(leader % 3 + 1)).unwrap();
            group.leader(&[leader]);
        }

        let leader = group.leader(&[]);
        let last = group.member(leader).node.view().applied;
        group
            .member(3)
            .wait("it is stored", |member| member.node.stored_as_committed() >= last);
        commit(&mut group, leader, numbered("last", 1));

        for id in [3, 1, 2] {
            group.stop(id);
        }

        // Restore nodes 1 and 2 from the older images.
        for (id, disk) in older {
            group.set_disk(id, disk);
            group.start(id);
        }
        let forgetful = group.leader(&[]);
        commit(&mut group, forgetful, numbered("later", later));

        group.start(3);
        let switch = Arc::clone(&group.switch);
        group
            .member(3)
            .wait("one refuses", |_| !switch.contradicted.lock().unwrap().is_empty());
        assert_eq!(*switch.contradicted.lock().unwrap(), [3].into());
    }
}

#[test]
fn an_uncommitted_tail_is_replaced_also_after_a_restart() {
    let mut group = Group::form(&[1, 2, 3]);
    let first = group.leader(&[]);
    commit(&mut group, first, numbered("before", 3));

    group.isolate(first, true);
    for text in numbered("never committed", 4) {
        group.member(first).propose(text.as_bytes());
    }

    let second = group.leader(&[first]);
    commit(&mut group, second, numbered("after", 8));

    group.stop(first);
    group.start(first);
    group.isolate(first, false);

    group
        .member(first)
        .wait("all entries", |member| member.seen.entries.len() == 11);
    assert_eq!(texts(&group, first), texts(&group, second));
    assert!(group.switch.contradicted.lock().unwrap().is_empty());
}
