//! Discovery of the primary and the other Sentinels from one Sentinel.

use std::ops::RangeInclusive;

use crate::contract::store::StoreError;
use crate::protocol::address::{SLOTS, named_by};
use crate::protocol::dialer::{Dialer, ServerConnection};
use crate::protocol::refusal::without_arguments;
use crate::protocol::resp::{Command, Reply};
use crate::topology::map::{Map, Shard};

/// Queries a Sentinel for its view of the group. Unless `may_list` is set, sends only `SENTINEL
/// GET-MASTER-ADDR-BY-NAME`, which needs the fewest permissions.
pub(super) fn ask(
    remote: &mut ServerConnection,
    dialer: &Dialer,
    name: &str,
    may_list: bool,
) -> Result<Map, StoreError> {
    let about = |subject| Command::new("SENTINEL").texts([subject, name]);
    let mut questions = vec![about("GET-MASTER-ADDR-BY-NAME")];
    if may_list {
        questions.extend([
            about("MASTER"),
            about("SENTINELS"),
            Command::new("SENTINEL").text("MYID"),
        ]);
    }

    let mut replies = remote.pipeline(&questions)?;
    if (replies[0].is_error("NOAUTH") || replies[0].is_error("NOPERM"))
        && let Some(login) = dialer.sentinel_login()
    {
        replies = match remote.call(&login)? {
            refused @ Reply::Error(_) => vec![refused],
            Reply::Bytes(_) | Reply::List(_) => remote.pipeline(&questions)?,
        };
    }

    let mut shard = Shard {
        primary: primary(&remote.address, name, replies.remove(0))?,
        slots: vec![RangeInclusive::new(0, SLOTS - 1)],
        replicas: None,
    };

    let mut map = Map {
        server: remote.with(|connection| connection.peer_address())?,
        ..Map::default()
    };

    replies.retain(|reply| reply.error().is_none());
    if let Ok([state, others, id]) = <[Reply; 3]>::try_from(replies) {
        let mut state = state.into_fields();
        let others = others.into_list();
        shard.replicas = state.text("num-slaves").parse().ok();
        map.epoch = state.text("config-epoch").parse().unwrap_or(0);
        map.voters = Some(others.len() + 1);
        map.server = id.into_text();
        // Count the primary as a member too: after `SENTINEL RESET`, only the primary links a Sentinel to its group.
        map.ids.extend([map.server.clone(), shard.primary.clone()]);

        for mut other in others.into_iter().map(Reply::into_fields) {
            map.ids.insert(other.text("runid"));
            map.nodes
                .insert(named_by(&remote.address, &other.text("ip"), &other.text("port")));
        }
        map.nodes.insert(remote.address.clone());
    }

    map.shards.push(shard);
    Ok(map)
}

fn primary(asked: &str, name: &str, reply: Reply) -> Result<String, StoreError> {
    let problem = match reply {
        Reply::Error(text) => {
            let hint = if text.starts_with("NOPERM") {
                "give redis.sentinel_user the right +sentinel|get-master-addr-by-name"
            } else {
                "check redis.url, redis.sentinel_user and redis.sentinel_password"
            };
            format!("answers \"{}\": {hint}", without_arguments(&text))
        }
        reply @ (Reply::Bytes(_) | Reply::List(_)) => match &*reply.into_texts() {
            [host, port] => return Ok(named_by(asked, host, port)),
            _ => format!("knows no primary named {name}: check the name at the end of redis.url"),
        },
    };
    Err(StoreError::Unavailable(format!("Sentinel at {asked} {problem}")))
}
