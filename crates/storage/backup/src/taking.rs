//! Writes a backup from the response of a server.

use std::collections::BTreeSet;
use std::io::Read;

use crate::accounts::Accounts;
use crate::content::{Content, contents};
use crate::directory::Directory;
use crate::error::Error;
use crate::frame::{Begin, Frame, FrameReader, Holds, Kind, Source};
use crate::key::Key;
use crate::location::Writer;
use crate::manifest::{Manifest, Origin, Part, StoredFile};
use crate::pack::{Pack, Packer};
use crate::plan::{Plan, Use};
use crate::wanted_contents::WantedContents;

/// The result of processing a server's response.
#[derive(Debug)]
pub enum BackupOutcome {
    /// The backup is complete.
    Backup(FinishedBackup),
    /// The backup needs contents that were not requested and that are missing or unreadable in the directory. The
    /// caller must repeat the request from an earlier entry.
    Again {
        /// The entry after which to request contents.
        after: u64,
    },
}

/// A backup whose manifest has been written.
#[derive(Debug)]
pub struct FinishedBackup {
    /// The manifest.
    pub manifest: Box<Manifest>,
    /// Number and size of the contents that the server had to send.
    pub moved: TransferTotals,
    /// The error that prevented the removal of unused files, if any.
    pub leftover: Option<Error>,
    /// Errors from reading files of earlier backups. This backup needs none of those files.
    pub unreadable: Vec<Error>,
}

/// The result of processing the response for one partition.
pub(crate) enum PartOutcome {
    /// All files of the partition's part (its share of the backup) are written. The last field lists the part's
    /// contents.
    Part(Box<Part>, TransferTotals, Accounts, Vec<Content>),
    /// The backup needs contents that it did not request. Holds the wider request to send next.
    Again(WantedContents),
}

/// Totals of the contents that a server has sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransferTotals {
    /// Number of contents.
    pub contents: u64,
    /// Total size of the contents.
    pub bytes: u64,
}

impl Directory {
    /// Writes a backup from a server's response to a request for the contents after [`Directory::through`].
    ///
    /// `progress` is called with the content bytes received so far and the expected total. A failure never harms
    /// existing backups, and the next backup reuses any packs that were completed.
    pub fn take(
        &self,
        answer: impl Read,
        (id, origin): (&str, &Origin),
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<BackupOutcome, Error> {
        let packs = self.packs()?;
        match self.receive(answer, self.state_name(id, 0)?, None, &packs, progress)? {
            PartOutcome::Again(WantedContents { after, .. }) => {
                self.prefetched.replace(Some(packs));
                Ok(BackupOutcome::Again { after })
            }
            PartOutcome::Part(mut part, moved, _, listed) => {
                // After an account is restored, the entry numbers in content ids can exceed the last journal entry.
                let last = listed.last().map(|content| content.entry);
                part.through = last.filter(|last| *last > part.entry).unwrap_or_default();
                part.describe(origin);
                let manifest = Manifest::new(id, &origin.source, *part);
                self.finish(manifest, moved).map(BackupOutcome::Backup)
            }
        }
    }

    /// Stores the response's state in the file `name`, and stores the contents that `packs` lack. `wanted` is the
    /// selection of contents that was requested, if the server has several partitions.
    pub(crate) fn receive(
        &self,
        answer: impl Read,
        name: String,
        wanted: Option<WantedContents>,
        packs: &[Pack],
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<PartOutcome, Error> {
        let (mut frames, begin) = FrameReader::begin(answer, Source::Server, Holds::Answer, None)?;
        let mut state = self.create_state(name, begin)?;
        let mut accounts = Accounts::default();
        let (needed, first) = read_state(&mut state, &mut frames, &mut accounts)?;

        let is_usable = |pack: &&Pack| !self.scrub.borrow().has_rejected(&pack.stored);
        let packs: Vec<&Pack> = packs.iter().filter(is_usable).collect();
        let mut plan = Plan::new(needed, &packs);

        // Record no entry range for the packs of a multi-partition backup: one range cannot describe contents from
        // several id spaces.
        let after = wanted.is_none().then_some(begin.after);
        let wanted = wanted.unwrap_or_else(|| WantedContents::new(begin.after));
        if let Some(wider) = wanted.widened(accounts.ids, plan.missing()) {
            return Ok(PartOutcome::Again(wider));
        }

        let expected = plan.bytes_of(|content| wanted.includes(accounts.ids, content));
        progress(0, expected);
        let mut receiving = ContentReceiver {
            packer: Packer::new(&self.location, self.next_pack()?, after),
            plan: &mut plan,
            moved: TransferTotals::default(),
            expected,
            progress,
        };
        receiving.frames(first, &mut frames)?;
        receiving.packer.close(begin.entry)?;

        let ContentReceiver { packer, moved, .. } = receiving;
        let fresh = packer.done.clone();
        let next = packer.next();
        if plan.missing().next().is_some() {
            return Err(Source::Server.damaged(0, "it lacks contents that are in its list"));
        }

        // Old packs are verified only after the response is read, because the server times out on a slow reader.
        let uses = plan.uses(&packs);
        let damaged = self
            .scrub
            .borrow_mut()
            .check(&self.location, &packs, &uses, self.reuse)?;
        if !damaged.is_empty() {
            plan.forget(&damaged);
            let wider = wanted.widened(accounts.ids, plan.missing());
            return Ok(PartOutcome::Again(wider.unwrap_or_default()));
        }

        self.scrub.borrow_mut().note_written(&fresh);
        let kept = self.kept(&plan, &packs, next)?;
        let (contents, content_bytes) = plan.total();
        let part = Part {
            partition: 0,
            history: None,
            seal_keys: BTreeSet::new(),
            entry: begin.entry,
            through: 0,
            wall_millis: begin.wall_millis,
            contents,
            content_bytes,
            state: state.finish(0, begin.entry)?,
            packs: kept.into_iter().chain(fresh).collect(),
        };
        let needed = plan.into_needed();
        Ok(PartOutcome::Part(Box::new(part), moved, accounts, needed))
    }

    fn create_state(&self, name: String, answer: Begin) -> Result<Writer, Error> {
        let begin = Begin {
            holds: Holds::State,
            after: 0,
            ..answer
        };
        self.location.create(name, &begin)
    }

    /// Commits a backup whose files are all written, and removes the files that no backup needs.
    pub(crate) fn finish(
        &self,
        mut manifest: Manifest,
        moved: TransferTotals,
    ) -> Result<FinishedBackup, Error> {
        manifest.key_id = self.location.key.as_ref().map(Key::id);
        manifest.unencrypted = self.is_unencrypted;
        self.commit(&manifest)?;
        let manifests = self.backups().unwrap_or_default().into_iter();
        let manifests = manifests.filter_map(|(_, manifest)| manifest.err());
        Ok(FinishedBackup {
            manifest: Box::new(manifest),
            moved,
            leftover: self.clean().err(),
            unreadable: manifests
                .chain(self.scrub.take().unreadable.into_values())
                .collect(),
        })
    }

    /// Returns the packs for the contents that the backup reuses. If less than half of a pack is needed, the needed
    /// contents are copied to a new pack, so a backup's packs occupy at most about twice the size of its contents.
    fn kept(&self, plan: &Plan, packs: &[&Pack], next: u64) -> Result<Vec<StoredFile>, Error> {
        let mut packer = Packer::new(&self.location, next, None);
        let mut kept = Vec::new();
        for ((at, pack), used) in (0..).zip(packs).zip(plan.uses(packs)) {
            match used {
                Use::None => {}
                Use::Whole => kept.push(self.scrub.borrow().reused(&pack.stored)),
                Use::Sparse => plan.copy(at, &self.location, pack, &mut packer)?,
            }
        }
        packer.close(0)?;
        self.scrub.borrow_mut().note_written(&packer.done);
        kept.append(&mut packer.done);
        Ok(kept)
    }
}

fn unexpected_frame(frame: &Frame<'_>) -> Error {
    Source::Server.damaged(
        frame.offset,
        format!("an unexpected or malformed frame: {:?}", frame.kind),
    )
}

/// An owned copy of a frame (kind, offset and payload), which stays valid after the next read.
type OwnedFrame = (Kind, u64, Vec<u8>);

/// Copies the state into `file`. Returns the list of the state's contents, and the first frame after the list.
fn read_state<R: Read>(
    file: &mut Writer,
    answer: &mut FrameReader<R>,
    accounts: &mut Accounts,
) -> Result<(Vec<Content>, Option<OwnedFrame>), Error> {
    let mut needed = Vec::new();
    while let Some(frame) = answer.frame()? {
        match frame.kind {
            Kind::State => file.put(Kind::State, frame.payload)?,
            Kind::Accounts => accounts
                .read(frame.payload)
                .ok_or_else(|| unexpected_frame(&frame))?,
            Kind::List => {
                let listed = Content::read_list(frame.payload).ok_or_else(|| unexpected_frame(&frame))?;
                needed.extend(listed);
            }
            Kind::Contents | Kind::End | Kind::Begin | Kind::Failure => {
                let kept = (frame.kind, frame.offset, frame.payload.to_vec());
                return Ok((needed, Some(kept)));
            }
        }
    }
    Ok((needed, None))
}

/// The receiver that writes the contents of a response into packs.
struct ContentReceiver<'a> {
    packer: Packer<'a>,
    plan: &'a mut Plan,
    moved: TransferTotals,
    expected: u64,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl ContentReceiver<'_> {
    /// Processes `first`, a frame that was already read, and then the rest of the response.
    fn frames<R: Read>(&mut self, first: Option<OwnedFrame>, rest: &mut FrameReader<R>) -> Result<(), Error> {
        if let Some((kind, offset, payload)) = first {
            self.frame(&Frame {
                kind,
                payload: &payload,
                offset,
            })?;
        }
        while let Some(frame) = rest.frame()? {
            self.frame(&frame)?;
        }
        Ok(())
    }

    fn frame(&mut self, frame: &Frame<'_>) -> Result<(), Error> {
        match frame.kind {
            Kind::End => return Ok(()),
            Kind::Failure => {
                let reason = String::from_utf8_lossy(frame.payload).into_owned();
                return Err(Error::Refused(reason));
            }
            Kind::Begin | Kind::State | Kind::List | Kind::Accounts => return Err(unexpected_frame(frame)),
            Kind::Contents => {}
        }

        let mut listed = Vec::new();
        for content in contents(frame.payload) {
            let (content, _) = content.map_err(|reason| Source::Server.damaged(frame.offset, reason))?;
            if !self.plan.mark_received(&content) {
                return Err(Source::Server.damaged(frame.offset, "a content that is not in its list"));
            }
            self.moved.contents += 1;
            self.moved.bytes += u64::from(content.bytes);
            listed.push(content);
        }

        self.packer.put(frame.payload, &listed)?;
        (self.progress)(self.moved.bytes, self.expected);
        Ok(())
    }
}
