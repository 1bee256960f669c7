//! The [`Store`] implementation for a real Redis server, built on Lua scripts and pipelined commands.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use journal::LogLocation;
use types::{LogIndex, Term};

use crate::contract::options::{Machine, OsMachine};
use crate::contract::store::{
    Append, Fence, Group, Head, Identity, LeaseOwner, Links, LogName, REPLICA_WAIT, Store, StoreError,
};
use crate::format::key::{Key, Names};
use crate::format::marks::Marks;
use crate::format::record::End;
use crate::format::term_starts::TermStarts;
use crate::protocol::refusal::refusal;
use crate::protocol::resp::{Command, Reply};
use crate::protocol::scripts::{
    APPEND, BEGIN_SEGMENT, CHECK_PIECES, DEMAND, ERASE, LABEL, LOOK, MARK, PUBLISH, PUT, REGISTER, RELEASE,
    REMOVE, RENEW, TAKE, TRUNCATE,
};
use crate::protocol::survey::Survey;
use crate::server::caveat::Caveat;
use crate::server::redis_server::Server;
use crate::topology::route::Route;

/// Version of the stored format, which `docs/internals/formats/redis.md` describes.
const FORMAT: &str = "1";
/// Maximum number of keys or registry lines in one script call. ElastiCache Serverless accepts at most 3,999 arguments.
const ITEMS_MAX: usize = 1_000;
/// Maximum number of attempts to read the head (the log's metadata). A read is retried when the log has moved on to
/// another segment.
const HEAD_READS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Redis {
    pub(crate) route: Route,
    pub(crate) names: Names,
    survey: Survey,
    /// The log's last segment, as of the most recent head read or append.
    newest: u32,
    /// Cached lengths of keys, used to estimate memory usage if the server does not report it.
    known_lengths: BTreeMap<Key, u32>,
}

impl Redis {
    pub(crate) fn new(route: Route, names: Names, survey: Survey) -> Self {
        Self {
            route,
            names,
            survey,
            newest: 1,
            known_lengths: BTreeMap::new(),
        }
    }

    /// Returns whether shared-sqs, a queue server that users migrate from, has stored queues under this prefix. An
    /// error reply is treated as `false`.
    pub(crate) fn has_old_keys(&mut self) -> Result<bool, StoreError> {
        let exists = Command::new("EXISTS").text(format!("{}:queues", self.names.prefix));
        Ok(self.route.at_head().call(&exists)?.into_text() == "1")
    }

    fn call(&mut self, command: Command) -> Result<Reply, StoreError> {
        self.route.call(command)
    }

    /// Starts an `EVAL` command whose keys are the head followed by `keys`.
    fn script(&self, script: &str, keys: &[String]) -> Command {
        let command = Command::new("EVAL").bytes(script.as_bytes());
        command
            .text(1 + keys.len())
            .text(self.names.key("head"))
            .texts(keys)
    }

    fn send_append(&mut self, fence: Fence, append: Append<'_>, replicas: u32) -> Result<(), StoreError> {
        let Append { end, segment, bytes } = append;
        let last = self.segment(end.segment);
        self.newest = segment;

        let script = if segment == end.segment && end.offset > 0 {
            self.script(APPEND, &[last])
        } else {
            self.script(
                BEGIN_SEGMENT,
                &[
                    last,
                    self.segment(segment),
                    self.names.key("keys"),
                    self.names.key("copy"),
                ],
            )
        };

        let script = script
            .text(fence)
            .texts([end.segment, end.offset])
            .bytes(bytes)
            .text(segment);

        match replicas {
            0 => self.route.send(vec![script]),
            _ => self.route.send(vec![script, wait(replicas, REPLICA_WAIT)]),
        }
    }

    /// Estimates the memory that the log uses in Redis, in bytes.
    fn stored_bytes(&mut self) -> Result<u64, StoreError> {
        let keys = self.keys()?;
        let mut before = std::mem::take(&mut self.known_lengths);

        // Only the newest segment grows, so the other cached lengths are still valid.
        let newest = before.keys().copied().rfind(|key| key.segment().is_some());
        before.retain(|key, _| Some(*key) != newest);

        let (known, new): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| before.contains_key(key));
        let lengths = self.lengths(&new)?;
        let known = known.into_iter().map(|key| (key, before[&key]));
        self.known_lengths = known.chain(new.into_iter().zip(lengths)).collect();

        // The allocator rounds each string up, by at most a quarter.
        Ok(self.known_lengths.values().copied().map(u64::from).sum::<u64>() * 5 / 4)
    }

    fn segment(&self, number: u32) -> String {
        self.names.key(Key::Segment(number))
    }

    fn number(&self, reply: Reply) -> Result<u32, StoreError> {
        reply
            .into_text()
            .parse()
            .map_err(|_| self.problem("sent an unexpected reply: check that it is Redis or Valkey"))
    }

    fn problem(&self, text: &str) -> StoreError {
        StoreError::Unavailable(format!("Redis at {} {text}", self.route.address()))
    }
}

impl Store for Redis {
    fn server(&mut self) -> Result<Server, StoreError> {
        let now = OsMachine.now();
        let questions = self.survey.questions(now);
        self.route.send(
            questions
                .iter()
                .map(|question| question.command())
                .collect::<Vec<_>>(),
        )?;

        let answers = questions.into_iter().zip(self.route.try_receive()?);
        let report = self
            .survey
            .report(answers, now)
            .map_err(|text| refusal(self.route.address(), &text))?;

        let local = self
            .route
            .at_head()
            .with(|connection| connection.local_address())?;
        let mut server = self
            .survey
            .server(&report, local, now)
            .map_err(|text| self.problem(&text))?;
        self.route.address().clone_into(&mut server.address);

        server.note(
            Caveat::SlotMigrating,
            self.route.check_migration(&self.names.key("copy"))?,
        );

        if server.has(Caveat::UsageUnknown)
            && let Some(space) = &mut server.space
        {
            space.available = space.total.saturating_sub(self.stored_bytes()?);
        }

        Ok(server)
    }

    fn group(&self) -> Group {
        self.route.group()
    }

    fn is_confirmed(&mut self, age: Duration) -> bool {
        self.route.is_confirmed(age)
    }

    fn links(&mut self) -> Result<Option<Links>, StoreError> {
        let info = Command::new("INFO").texts(["replication", "stats"]);
        let text = self.route.at_head().call(&info)?.into_text();

        let number = |name: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok())
        };

        let links = || {
            Some(Links {
                connected: number("connected_slaves:")? as u32,
                opened: number("sync_full:")? + number("sync_partial_ok:")?,
            })
        };
        Ok(links())
    }

    fn look(&mut self) -> Result<Option<Head>, StoreError> {
        let unknown_format = |redis: &Self| {
            let head = redis.names.key("head");
            redis.problem(&format!("has {head} in an unknown format: start the version that wrote it, or use another redis.prefix"))
        };

        for _ in 0..HEAD_READS_MAX {
            let keys = [
                self.names.lease.clone(),
                self.names.key("snap"),
                self.segment(self.newest),
            ];
            let mut parts = self.call(self.script(LOOK, &keys).text(self.newest))?.into_list();

            match parts.len() {
                0 => return Ok(None),
                1 => {
                    self.newest = parts
                        .remove(0)
                        .into_text()
                        .parse()
                        .map_err(|_| unknown_format(self))?
                }
                _ => return parse_head(parts).map(Some).ok_or_else(|| unknown_format(self)),
            }
        }
        Err(self.problem("begins new segments faster than it answers: check the network to it"))
    }

    fn demand(&mut self, identity: &Identity, segment: u32, floor: LogIndex) -> Result<(), StoreError> {
        let demand = self
            .script(DEMAND, &[self.segment(segment)])
            .text(format!("{:032x}", identity.log));
        self.call(
            demand
                .bytes(&identity.link_secret)
                .text(segment)
                .text(floor.0)
                .text(FORMAT),
        )
        .map(drop)
    }

    fn mark(&mut self, log: u128, marks: Marks) -> Result<(), StoreError> {
        let mark = self.script(MARK, &[]).text(format!("{log:032x}"));
        self.call(mark.texts(marks.words())).map(drop)
    }

    fn take(
        &mut self,
        seen: &Head,
        fence: Fence,
        holder: &LeaseOwner,
        ttl: Duration,
    ) -> Result<(), StoreError> {
        // Check with Sentinel first: the lease may be free only because its holder has moved to a new primary, and
        // writes to the old primary would be lost.
        self.route.ask_sentinel();

        let take = self
            .script(TAKE, std::slice::from_ref(&self.names.lease))
            .text(seen.fence)
            .text(format!("{:032x}", seen.identity.log))
            .texts([seen.beat, seen.floor.0])
            .text(fence)
            .texts([
                &format!("{:016x}", holder.instance),
                &holder.name,
                &holder.address,
            ]);

        self.call(take.text(holder.since_millis).text(ttl.as_millis()))
            .map(drop)
    }

    fn label(
        &mut self,
        fence: Fence,
        name: LogName,
        replicas: u32,
        starts: &TermStarts,
    ) -> Result<(), StoreError> {
        let label = self
            .script(LABEL, &[])
            .text(fence)
            .text(format!("{:032x}", name.deployment));
        self.call(label.texts([name.partition.0, replicas]).text(starts))
            .map(drop)
    }

    fn renew(&mut self, fence: Fence, end: LogLocation, ttl: Duration) -> Result<(), StoreError> {
        let renew = self.script(RENEW, &[self.names.lease.clone(), self.segment(end.segment)]);
        self.call(
            renew
                .text(fence)
                .texts([end.segment, end.offset])
                .text(ttl.as_millis()),
        )
        .map(drop)
    }

    fn truncate(&mut self, fence: Fence, end: LogLocation) -> Result<(), StoreError> {
        let truncate = self.script(TRUNCATE, &[self.segment(end.segment)]);
        self.call(truncate.text(fence).texts([end.segment, end.offset]))
            .map(drop)
    }

    fn release(&mut self, fence: Fence) -> Result<(), StoreError> {
        self.call(
            self.script(RELEASE, std::slice::from_ref(&self.names.lease))
                .text(fence),
        )
        .map(drop)
    }

    fn append(&mut self, fence: Fence, append: Append<'_>, replicas: u32) -> Result<u32, StoreError> {
        if !self.route.awaits_replies() {
            self.send_append(fence, append, replicas)?;
        }
        self.route
            .receive()?
            .into_iter()
            .nth(1)
            .map_or(Ok(0), |waited| self.number(waited))
    }

    fn send_ahead(
        &mut self,
        fence: Fence,
        append: Append<'_>,
        replicas: u32,
        within: Duration,
    ) -> Result<bool, StoreError> {
        self.send_append(fence, append, replicas)?;
        self.route.await_lines(within)
    }

    fn wait(&mut self, replicas: u32, within: Duration) -> Result<u32, StoreError> {
        if replicas == 0 {
            return Ok(0);
        }
        let waited = self.call(wait(replicas, within))?;
        self.number(waited)
    }

    fn read(&mut self, key: Key, ranges: &[Range<u32>]) -> Result<Vec<Vec<u8>>, StoreError> {
        let name = self.names.key(key);
        let read = |range: &Range<u32>| {
            let bounds = if range.is_empty() {
                [1, 0]
            } else {
                [range.start, range.end - 1]
            };
            Command::new("GETRANGE").text(&name).texts(bounds)
        };
        let replies = self.route.pipeline(ranges.iter().map(read).collect::<Vec<_>>())?;
        Ok(replies.into_iter().map(Reply::into_bytes).collect())
    }

    fn lengths(&mut self, keys: &[Key]) -> Result<Vec<u32>, StoreError> {
        let commands: Vec<_> = keys
            .iter()
            .map(|key| Command::new("STRLEN").text(self.names.key(key)))
            .collect();
        self.route
            .pipeline(commands)?
            .into_iter()
            .map(|reply| self.number(reply))
            .collect()
    }

    fn put(&mut self, fence: Fence, key: Key, bytes: &[u8]) -> Result<(), StoreError> {
        let put = self.script(PUT, &[self.names.key(key), self.names.key("keys")]);
        self.call(put.text(fence).text(key).bytes(bytes)).map(drop)
    }

    fn publish(
        &mut self,
        fence: Fence,
        manifest: &[u8],
        pieces: &[Key],
        needs: LogLocation,
    ) -> Result<(), StoreError> {
        // Check the snapshot's last pieces in the same script that publishes the snapshot, because a failover during
        // the upload loses the newest writes first.
        let (earlier, last) = pieces.split_at(pieces.len().saturating_sub(ITEMS_MAX));
        for pieces in earlier.chunks(ITEMS_MAX) {
            let keys: Vec<_> = pieces.iter().map(|piece| self.names.key(piece)).collect();
            self.call(self.script(CHECK_PIECES, &keys).text(fence))?;
        }

        let mut keys = vec![self.names.key("snap"), self.segment(needs.segment)];
        keys.extend(last.iter().map(|piece| self.names.key(piece)));
        let publish = self.script(PUBLISH, &keys).text(fence);
        self.call(publish.texts([needs.segment, needs.offset]).bytes(manifest))
            .map(drop)
    }

    fn keys(&mut self) -> Result<Vec<Key>, StoreError> {
        let names = self
            .call(Command::new("SMEMBERS").text(self.names.key("keys")))?
            .into_texts();
        Ok(names.iter().filter_map(|name| Key::parse(name)).collect())
    }

    fn remove(&mut self, fence: Fence, manifest: &[u8], keys: &[Key]) -> Result<(), StoreError> {
        let mut names = vec![self.names.key("snap"), self.names.key("keys")];
        names.extend(keys.iter().map(|key| self.names.key(key)));
        self.call(
            self.script(REMOVE, &names)
                .text(fence)
                .bytes(manifest)
                .texts(keys),
        )
        .map(drop)
    }

    fn erase(&mut self, fence: Fence) -> Result<(), StoreError> {
        let mut keys = Vec::from(["snap", "keys", "instances", "vouchers"].map(|part| self.names.key(part)));
        keys.push(self.names.lease.clone());
        self.call(self.script(ERASE, &keys).text(fence)).map(drop)
    }

    fn register(&mut self, lines: &[(u64, String)]) -> Result<Vec<(u64, String)>, StoreError> {
        let (earlier, lines) = lines.split_at(lines.len().saturating_sub(ITEMS_MAX));
        for lines in earlier.chunks(ITEMS_MAX) {
            self.register(lines)?;
        }

        let register = Command::new("EVAL")
            .text(REGISTER)
            .text(1)
            .text(self.names.key("instances"));
        let fields = lines
            .iter()
            .flat_map(|(id, line)| [format!("{id:016x}"), line.clone()]);
        let all = self.call(register.texts(fields))?.into_texts();

        let line = |[id, line]: &[String; 2]| Some((u64::from_str_radix(id, 16).ok()?, line.clone()));
        Ok(all.as_chunks().0.iter().filter_map(line).collect())
    }
}

fn wait(replicas: u32, within: Duration) -> Command {
    Command::new("WAIT").texts([replicas.into(), within.as_millis()])
}

fn parse_head(parts: Vec<Reply>) -> Option<Head> {
    let [fields, secret, lease, manifest, length, trailer]: [Reply; 6] = parts.try_into().ok()?;
    let fields: [String; 14] = fields.into_texts().try_into().ok()?;
    let [
        format,
        log,
        fence,
        instance,
        name,
        address,
        since,
        beat,
        floor,
        last,
        replicas,
        starts,
        purpose,
        safeguard,
    ] = fields;
    if format != FORMAT {
        return None;
    }

    let (term, nonce) = fence.split_once('-')?;

    let holder = if name.is_empty() {
        None
    } else {
        Some(LeaseOwner {
            instance: u64::from_str_radix(&instance, 16).ok()?,
            name,
            address,
            since_millis: since.parse().ok()?,
        })
    };

    let place = LogLocation {
        segment: last.parse().ok()?,
        offset: length.into_text().parse().ok()?,
    };

    Some(Head {
        identity: Identity {
            log: u128::from_str_radix(&log, 16).ok()?,
            link_secret: secret.into_bytes().into(),
        },
        fence: Fence {
            term: Term(term.parse().ok()?),
            nonce: u64::from_str_radix(nonce, 16).ok()?,
        },
        holder,
        lease: Some(lease.into_text()).filter(|lease| !lease.is_empty()),
        beat: beat.parse().ok()?,
        floor: LogIndex(floor.parse().ok()?),
        end: End::from_trailer(place, &trailer.into_bytes()),
        manifest: manifest.into_bytes(),
        replicas: replicas.parse().unwrap_or(0),
        starts: TermStarts::parse(&starts),
        marks: Marks::parse(&purpose, &safeguard),
    })
}
