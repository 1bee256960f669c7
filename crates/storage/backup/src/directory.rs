//! A directory of backups: listing backups, committing manifests, and deleting unused files.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;

use crate::error::{Error, Fault};
use crate::location::{Location, manifest_name};
use crate::manifest::{EXTENSION, Manifest, Part, StoredFile};
use crate::pack::{NUMBERS_PER_SECOND, Pack, number_of, second_of};
use crate::reuse::{Reuse, Scrub};
use crate::store::Lock;

/// Suffix of state files, whose names start with the backup id.
pub(crate) const STATE: &str = ".state";

/// The id of a backup, with its manifest or the error from reading the manifest.
pub type ListedBackup = (String, Result<Manifest, Error>);

/// A directory of backups, locked against other writers.
#[derive(Debug)]
pub struct Directory {
    pub(crate) location: Location,
    lock: Box<dyn Lock>,
    /// Cache of the manifests read so far. Manifests cannot change while the lock is held, and each read from an object
    /// store costs a request.
    manifests: RefCell<BTreeMap<String, Manifest>>,
    /// Cached file names of the manifests that the store has moved to archival storage, by backup id. The cache avoids
    /// requesting these manifests again.
    archived: RefCell<BTreeMap<String, String>>,
    /// The packs (files of message contents), opened before the backup is requested from the server. Opening packs
    /// later could take so long that the server times out.
    pub(crate) prefetched: RefCell<Option<Vec<Pack>>>,
    pub(crate) reuse: Reuse,
    pub(crate) scrub: RefCell<Scrub>,
    /// The value of [`Manifest::unencrypted`] for new backups.
    pub(crate) is_unencrypted: bool,
}

impl Directory {
    /// Locks a directory for writing, and creates the directory if it is missing.
    pub fn lock(location: &Location) -> Result<Self, Error> {
        Ok(Self {
            location: location.clone(),
            lock: location
                .store
                .lock()
                .map_err(Error::io("lock", location.path()))?,
            manifests: RefCell::default(),
            archived: RefCell::default(),
            prefetched: RefCell::default(),
            reuse: Reuse::default(),
            scrub: RefCell::default(),
            is_unencrypted: false,
        })
    }

    /// Sets the current time: `now` is a timestamp in the format of a backup id, and `micros` is the microseconds
    /// within that second.
    ///
    /// Packs are then named after the time, so no name is used twice, even after deletions. Packs dated `expiry` or
    /// earlier are not reused, so that pruning also removes the contents of deleted messages.
    #[must_use]
    pub fn dated(mut self, now: &str, micros: u32, expiry: Option<&str>) -> Self {
        self.reuse.date(now, micros, expiry);
        self
    }

    /// Sets the minimum number of bytes of reused packs that each backup verifies (scrubs). A backup verifies more if
    /// its fixed fraction of the reused packs exceeds this minimum.
    #[must_use]
    pub fn scrubbing_at_least(mut self, bytes: u64) -> Self {
        self.reuse.scrub_bytes_min = bytes;
        self
    }

    /// Returns whether the next backup must carry the server's data keys, so that its bodies need no seal key, and
    /// records that choice in the backup's manifest. The first backup decides for a directory without a key, because
    /// the bodies in a directory of an earlier version may have no other protection than the seal key.
    pub fn choose_data_keys(&mut self) -> Result<bool, Error> {
        if self.location.has_key() {
            return Ok(true);
        }

        let backups = self.backups()?;
        let mut intact = backups.iter().flat_map(|(_, manifest)| manifest);
        self.is_unencrypted = backups.is_empty() || intact.any(|manifest| manifest.unencrypted);
        Ok(self.is_unencrypted)
    }

    /// Returns whether a location holds a finished backup.
    pub fn is_begun(location: &Location) -> Result<bool, Error> {
        match ids(location) {
            Err(error) if error.is_not_found() => Ok(false),
            ids => Ok(!ids?.is_empty()),
        }
    }

    /// Returns the ids of all backups, oldest first, each with its manifest or the error from reading the manifest.
    pub fn list(location: &Location) -> Result<Vec<ListedBackup>, Error> {
        list_with(location, |id| location.manifest(id))
    }

    /// Lists the backups like [`Directory::list`], using the manifest cache.
    pub(crate) fn backups(&self) -> Result<Vec<ListedBackup>, Error> {
        let mut known = self.manifests.borrow_mut();
        let mut archived = self.archived.borrow_mut();
        list_with(&self.location, |id| {
            if let Some(file) = archived.get(id) {
                return Err(Error::Archived { file: file.clone() });
            }
            if !known.contains_key(id) {
                let manifest = self.location.manifest(id);
                if let Err(Error::Archived { file }) = &manifest {
                    archived.insert(id.to_owned(), file.clone());
                }
                known.insert(id.to_owned(), manifest?);
            }
            Ok(known[id].clone())
        })
    }

    /// Returns the intact manifests that a new backup builds on. Fails if the location has an encryption key but one of
    /// those backups is unencrypted, because backups share packs.
    pub(crate) fn predecessors(&self) -> Result<Vec<Manifest>, Error> {
        let intact = self
            .backups()?
            .into_iter()
            .filter_map(|(_, manifest)| manifest.ok());
        intact
            .map(|manifest| self.location.check_key_of(&manifest).map(|()| manifest))
            .collect()
    }

    /// Returns whether a local directory holds backups, or files left by an interrupted backup.
    pub fn holds_backups(root: &Path) -> bool {
        let is_ours = |name: &String| name.ends_with(&format!(".{EXTENSION}")) || number_of(name).is_some();
        Location::local(root)
            .files()
            .is_ok_and(|files| files.keys().any(is_ours))
    }

    /// Returns the last entry whose contents are already in the directory, so that the server can send only later
    /// contents. Covers the newest backup, and any later contents that an interrupted backup stored.
    pub fn through(&self) -> Result<u64, Error> {
        let manifests = self.predecessors()?;
        let used: BTreeSet<_> = manifests
            .iter()
            .flat_map(Manifest::files)
            .map(|file| file.file.as_str())
            .collect();

        let mut through = manifests
            .last()
            .map_or(0, |newest| newest.first.entry.max(newest.first.through));

        let packs = self.packs()?;
        for pack in packs.iter().rev() {
            if pack.after <= through && !used.contains(pack.stored.file.as_str()) {
                through = through.max(pack.through);
            }
        }

        self.prefetched.replace(Some(packs));
        Ok(through)
    }

    /// Returns the packs that may be reused, newest first. The server must resend any needed content that these packs
    /// lack.
    pub(crate) fn packs(&self) -> Result<Vec<Pack>, Error> {
        if let Some(packs) = self.prefetched.take() {
            return Ok(packs);
        }
        let mut scrub = self.scrub.borrow_mut();
        scrub.follow(&self.predecessors()?);
        scrub.open(&self.location, self.reuse)
    }

    /// Adds the packs that were written for `part` to `packs`, a list from [`Directory::packs`].
    pub(crate) fn add_new_packs(&self, packs: &mut Vec<Pack>, part: &Part) -> Result<(), Error> {
        let known: BTreeSet<u64> = packs.iter().map(|pack| pack.number).collect();
        let is_new =
            |pack: &&StoredFile| number_of(&pack.file).is_some_and(|number| !known.contains(&number));
        let new = part.packs.iter().rev().filter(is_new);
        let new = new.map(|pack| Pack::open(&self.location, &pack.file));
        packs.splice(..0, new.collect::<Result<Vec<_>, _>>()?);
        Ok(())
    }

    /// Returns the number of the next pack.
    pub(crate) fn next_pack(&self) -> Result<u64, Error> {
        // Also avoid the numbers of missing packs, because a copy of the directory may still have those packs.
        let files = self.location.files()?;
        let scrub = self.scrub.borrow();
        Ok(self.reuse.next_number(files.keys().chain(scrub.expected())))
    }

    /// Returns an unused name for a state file. One backup may fetch a partition more than once, and no file is ever
    /// replaced.
    pub(crate) fn state_name(&self, id: &str, partition: u32) -> Result<String, Error> {
        let files = self.location.files()?;
        let mut names = (1_u64..).map(|attempt| match (partition, attempt) {
            (0, 1) => format!("{id}{STATE}"),
            (_, 1) => format!("{id}.{partition}{STATE}"),
            _ => format!("{id}.{partition}.{attempt}{STATE}"),
        });
        Ok(names
            .find(|name| !files.contains_key(name))
            .expect("there are more names than files"))
    }

    /// Returns an id for a backup that starts at `time`. The id sorts after all existing ids, even if an existing id is
    /// dated later than `time`.
    pub fn new_id(&self, time: &str) -> Result<String, Error> {
        let last = ids(&self.location)?.pop().unwrap_or_default();
        let (last_time, number) = sort_key(&last);
        Ok(if time > last_time {
            time.to_owned()
        } else {
            format!("{last_time}-{:02}", number + 1)
        })
    }

    /// Writes a manifest, which makes its backup visible.
    pub(crate) fn commit(&self, manifest: &Manifest) -> Result<(), Error> {
        let name = manifest_name(&manifest.id);
        let written = self.lock.fenced(&|| {
            let mut file = self.location.store.create(&name)?;
            file.write_all(&manifest.encode(self.location.key.as_ref()))?;
            file.finish()
        });
        written.map_err(Error::io("write", &self.location.path().join(&name)))
    }

    /// Deletes a backup and the files that no other backup needs. Returns the number of bytes freed.
    pub fn delete(&self, id: &str) -> Result<u64, Error> {
        if !ids(&self.location)?.iter().any(|known| known == id) {
            return Err(no_such_backup(&self.location, id));
        }

        let needed = self.needed(Some(id))?;
        self.manifests.borrow_mut().remove(id);
        // Remove the manifest first, so that no listed backup ever lacks a file.
        self.remove([&manifest_name(id)], |_| {})?;

        self.remove_but(&needed)
    }

    /// Removes the files that no backup needs.
    pub(crate) fn clean(&self) -> Result<u64, Error> {
        self.remove_but(&self.needed(None)?)
    }

    /// Returns the files of all backups except `but`. Fails if a later Holdfast version wrote one of the backups,
    /// because such a backup may need any file.
    fn needed(&self, but: Option<&str>) -> Result<BTreeSet<String>, Error> {
        let mut needed = BTreeSet::new();
        let mut unreadable = Vec::new();
        for (id, manifest) in self.backups()? {
            match manifest {
                _ if but == Some(id.as_str()) => {}
                Ok(manifest) => needed.extend(manifest.files().map(|file| file.file.clone())),
                Err(error @ Error::Unsupported { .. }) => return Err(error),
                Err(_) => unreadable.push(id),
            }
        }

        if !unreadable.is_empty() {
            let files = self.location.files()?.into_keys();
            needed.extend(files.filter(|name| unreadable.iter().any(|id| may_need(id, name))));
        }
        Ok(needed)
    }

    fn remove_but(&self, needed: &BTreeSet<String>) -> Result<u64, Error> {
        let is_ours = |name: &String| number_of(name).is_some() || name.ends_with(STATE);
        let files = self.location.files()?;
        let mut freed = 0;
        let unneeded = files
            .keys()
            .filter(|name| is_ours(name) && !needed.contains(*name));
        self.remove(unneeded, |name| freed += files[name])?;
        Ok(freed)
    }

    /// Removes files, and calls `removed` for each. If one removal fails, the other files are still removed, and the
    /// first error is returned at the end. Stops at once if the store is unavailable, cannot renew its lease for
    /// lack of space, or has lost the lease to another writer.
    pub(crate) fn remove<'a>(
        &self,
        names: impl IntoIterator<Item = &'a String>,
        mut removed: impl FnMut(&str),
    ) -> Result<(), Error> {
        self.prefetched.take();
        let mut refusal = None;

        for name in names {
            let deleted = self.lock.fenced(&|| self.location.store.delete(name));
            match deleted.map_err(Error::io("remove", &self.location.path().join(name))) {
                Ok(()) => removed(name),
                Err(
                    error @ Error::Location {
                        fault: Fault::Leased | Fault::Unavailable | Fault::Full,
                        ..
                    },
                ) => return Err(error),
                Err(error) => refusal = refusal.or(Some(error)),
            }
        }

        refusal.map_or(Ok(()), Err)
    }
}

fn list_with(
    location: &Location,
    mut read: impl FnMut(&str) -> Result<Manifest, Error>,
) -> Result<Vec<ListedBackup>, Error> {
    let mut listed = Vec::new();
    for id in ids(location)? {
        match read(&id) {
            Err(error) if !error.may_affect_only_one_file() => return Err(error),
            manifest => listed.push((id, manifest)),
        }
    }

    // If no manifest is readable and the store rejected a read, return that error: missing access must never be
    // reported as damage.
    if listed.iter().all(|(_, manifest)| manifest.is_err()) {
        let is_refused = |(_, manifest): &ListedBackup| matches!(manifest, Err(Error::Location { .. }));
        if let Some(at) = listed.iter().position(is_refused) {
            listed.swap_remove(at).1?;
        }
    }

    Ok(listed)
}

/// Returns whether the backup `id`, whose manifest is unreadable, may need `file`. That is true for the backup's state
/// files, and for any pack dated at most one second after the backup.
fn may_need(id: &str, file: &str) -> bool {
    match number_of(file) {
        Some(number) => second_of(id).is_none_or(|second| number / NUMBERS_PER_SECOND <= second + 1),
        None => file.strip_prefix(id).is_some_and(|rest| rest.starts_with('.')),
    }
}

/// Returns the ids of all backups, the oldest first.
pub(crate) fn ids(location: &Location) -> Result<Vec<String>, Error> {
    let names = location.files()?.into_keys();
    let mut ids: Vec<_> = names
        .filter_map(|name| Some(name.strip_suffix(EXTENSION)?.strip_suffix('.')?.to_owned()))
        .collect();
    ids.sort_unstable_by(|a, b| sort_key(a).cmp(&sort_key(b)));
    Ok(ids)
}

/// Returns the sort key of an id: the time, and the sequence number among ids with the same time.
fn sort_key(id: &str) -> (&str, u64) {
    let numbered = id
        .rsplit_once('-')
        .and_then(|(time, number)| Some((time, number.parse().ok()?)));
    numbered.unwrap_or((id, 1))
}

pub(crate) fn no_such_backup(location: &Location, id: &str) -> Error {
    Error::NoSuchBackup {
        directory: location.to_string(),
        id: id.to_owned(),
    }
}
