//! Every node applies the committed entries in the same order, despite failures of individual nodes.

use std::sync::Arc;

use crate::group::Group;

pub(crate) fn commit(group: &mut Group, leader: u64, texts: impl IntoIterator<Item = String>) {
    let member = group.member(leader);
    for text in texts {
        let ticket = member.propose(text.as_bytes()).expect("a leader takes it");
        member.wait("the commit", |member| member.seen.outcomes.contains_key(&ticket));
        assert_eq!(member.seen.outcomes[&ticket], "committed");
    }
}

pub(crate) fn texts(group: &Group, id: u64) -> Vec<String> {
    let entries = group.members[&id].seen.entries.iter();
    entries
        .map(|(_, bytes)| String::from_utf8(bytes.clone()).unwrap())
        .collect()
}

#[test]
fn every_owner_receives_the_same_entries_in_the_same_order() {
    let mut group = Group::form(&[1, 2, 3]);
    let leader = group.leader(&[]);

    let sent: Vec<_> = (0..50).map(|n| format!("entry {n}")).collect();
    commit(&mut group, leader, sent.clone());

    for id in [1, 2, 3] {
        group
            .member(id)
            .wait("all entries", |member| member.seen.entries.len() == 50);
        assert_eq!(texts(&group, id), sent);
    }

    let terms = group
        .members
        .values()
        .filter(|member| member.seen.term.is_some())
        .count();
    assert_eq!(terms, 1);
}

#[test]
fn several_batches_are_in_flight_and_commit_in_order() {
    let mut group = Group::form(&[1, 2, 3]);
    let leader = group.leader(&[]);

    let member = group.member(leader);
    let tickets: Vec<_> = (0..20).map(|n| member.propose(&[n]).unwrap()).collect();
    member.wait("all commits", |member| {
        member.seen.outcomes.len() == tickets.len()
    });

    let bytes: Vec<_> = member.seen.entries.iter().map(|(_, bytes)| bytes[0]).collect();
    assert_eq!(bytes, (0..20).collect::<Vec<_>>());
}

#[test]
fn committed_entries_outlive_their_leader_and_the_node_rejoins() {
    let mut group = Group::form(&[1, 2, 3]);
    let first = group.leader(&[]);
    commit(&mut group, first, (0..10).map(|n| format!("first {n}")));

    group.stop(first);
    let second = group.leader(&[]);
    commit(&mut group, second, (0..10).map(|n| format!("second {n}")));

    group.start(first);
    let third = group.leader(&[]);
    commit(&mut group, third, ["last".to_owned()]);

    for id in [1, 2, 3] {
        group
            .member(id)
            .wait("all entries", |member| member.seen.entries.len() == 21);
    }
    let expected = texts(&group, second);
    assert_eq!(expected.len(), 21);
    for id in [1, 2, 3] {
        assert_eq!(texts(&group, id), expected, "node {id}");
    }
}

/// Each request costs the follower a sync, so with small requests a follower with a slow disk would never catch up.
#[test]
fn a_follower_gets_a_thousand_missed_entries_in_one_request() {
    let mut group = Group::form(&[1, 2, 3]);
    let leader = group.leader(&[]);
    let follower = leader % 3 + 1;

    group.stop(follower);
    commit(&mut group, leader, (0..1_000).map(|n| format!("{n:0200}")));

    group.start(follower);
    group
        .member(follower)
        .wait("all entries", |member| member.seen.entries.len() == 1_000);

    assert!(group.switch.longest_request.lock().unwrap()[&follower] >= 1_000 * 200);
}

#[test]
fn a_leader_without_a_quorum_stops_serving_and_commits_nothing() {
    let mut group = Group::form(&[1, 2, 3]);
    let first = group.leader(&[]);
    commit(&mut group, first, ["before".to_owned()]);

    // The isolated leader still accepts a proposal, and then steps down.
    group.isolate(first, true);
    let lost = group
        .member(first)
        .propose(b"lost")
        .expect("it does not know yet");
    group
        .member(first)
        .wait("the end of its term", |member| member.seen.term.is_none());
    assert_eq!(group.member(first).propose(b"too late"), None);

    let second = group.leader(&[first]);
    commit(&mut group, second, ["after".to_owned()]);

    // After the partition heals, the old leader applies only the committed entries.
    group.isolate(first, false);
    group
        .member(first)
        .wait("the outcome", |member| member.seen.outcomes.contains_key(&lost));
    assert_eq!(group.member(first).seen.outcomes[&lost], "unknown");

    for id in [1, 2, 3] {
        group
            .member(id)
            .wait("what others committed", |member| member.seen.entries.len() == 2);
        assert_eq!(texts(&group, id), ["before", "after"]);
    }
}

#[test]
fn leadership_is_handed_over() {
    let mut group = Group::form(&[1, 2, 3]);
    let first = group.leader(&[]);
    commit(&mut group, first, ["before".to_owned()]);

    let successor = [1, 2, 3].into_iter().find(|id| *id != first).unwrap();
    let node = group.members[&first].node.clone();
    group.runtime.block_on(node.transfer(successor)).unwrap();

    group
        .member(first)
        .wait("the end of its term", |member| member.seen.term.is_none());
    assert_eq!(group.leader(&[first]), successor);
    commit(&mut group, successor, ["after".to_owned()]);
}

#[test]
fn a_node_on_an_older_copy_of_its_data_is_noticed_and_gets_nothing() {
    let mut group = Group::form(&[1, 2, 3]);
    let leader = group.leader(&[]);
    let other = if leader == 3 { 2 } else { 3 };

    let propose = |group: &mut Group, text: &str| {
        let member = group.member(leader);
        let ticket = member.propose(text.as_bytes()).unwrap();
        member.wait("it is committed", |member| {
            member.seen.outcomes.contains_key(&ticket)
        });

        let entries = member.seen.entries.len();
        group
            .member(other)
            .wait("it is there", |member| member.seen.entries.len() >= entries);
    };

    propose(&mut group, "first");
    let image = group.image(other);
    for number in 0..5 {
        propose(&mut group, &format!("later {number}"));
    }

    // Restart the follower from the older image.
    group.stop(other);
    group.set_disk(other, image);
    group.start(other);

    let reverted = Arc::clone(&group.switch);
    group.member(leader).wait("it is noticed", |_| {
        reverted.reverted.lock().unwrap().contains(&other)
    });

    // The other two nodes still commit, and the reverted follower receives no entries.
    let ticket = group.member(leader).propose(b"go on").unwrap();
    group.member(leader).wait("the others go on", |member| {
        member.seen.outcomes.contains_key(&ticket)
    });
    let member = group.member(other);
    member.poll();
    assert!(member.seen.entries.len() <= 1, "{:?}", member.seen.entries);
}
