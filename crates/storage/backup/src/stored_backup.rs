//! Reads a stored backup, for verification and restore.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::content::Content;
use crate::directory::{ids, no_such_backup};
use crate::error::{Damage, Error};
use crate::frame::{FrameReader, Holds, Kind};
use crate::location::{Location, Reader, manifest_name};
use crate::manifest::{Manifest, Part, StoredFile};
use crate::pack::{self, Pack};
use crate::salvage;

/// The id (entry and ordinal) and length of a message content. A partition's state records only these three values.
pub type ContentName = (u64, u32, u32);

/// A stored backup.
#[derive(Debug)]
pub struct StoredBackup {
    location: Location,
    manifest: Manifest,
    exceptions: Mutex<ReadExceptions>,
}

/// The files of a backup that need special handling when they are read.
#[derive(Debug, Default)]
struct ReadExceptions {
    /// Damaged files, from which only the intact contents are read.
    damaged: BTreeMap<String, Damage>,
    /// Packs to skip, as `(partition, file name)`. Each holds nothing that the partition needs, or the store rejected
    /// the read.
    unneeded: BTreeSet<(u32, String)>,
}

impl StoredBackup {
    /// Opens the backup with this id, or the newest backup if `id` is `None`.
    pub fn open(location: &Location, id: Option<&str>) -> Result<Self, Error> {
        let found = ids(location)?
            .into_iter()
            .rfind(|found| id.is_none_or(|id| id == found));
        let found = found.ok_or_else(|| no_such_backup(location, id.unwrap_or("at all")))?;
        let manifest = location.manifest(&found)?;
        let key = if manifest.key_id.is_some() {
            location.key.clone()
        } else {
            None
        };
        Ok(Self {
            location: location.clone().with_key(key),
            manifest,
            exceptions: Mutex::default(),
        })
    }

    /// Returns the location of the backup.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// Returns the manifest.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the path of the manifest file.
    pub fn path(&self) -> PathBuf {
        self.location.path().join(manifest_name(&self.manifest.id))
    }

    /// Verifies every file of the backup that is not yet in `checked`. Returns the first damage in each damaged file.
    pub fn damage(&self, checked: &mut CheckedFiles) -> Result<Vec<Damage>, Error> {
        self.damage_with_progress(checked, &|_| {})
    }

    /// Works like [`StoredBackup::damage`], and calls `read` with the number of additional bytes read.
    pub fn damage_with_progress(
        &self,
        checked: &mut CheckedFiles,
        read: &dyn Fn(u64),
    ) -> Result<Vec<Damage>, Error> {
        let mut damaged = Vec::new();
        for stored in self.manifest.files() {
            let key = (stored.file.clone(), stored.hash.clone());
            let found = match checked.0.get(&key) {
                Some(found) => found.clone(),
                None => self.damage_of(stored, read)?,
            };
            damaged.extend(found.clone());
            checked.0.insert(key, found);
        }
        Ok(damaged)
    }

    fn damage_of(&self, stored: &StoredFile, read: &dyn Fn(u64)) -> Result<Option<Damage>, Error> {
        let is_state = self.manifest.parts().any(|part| part.state.file == stored.file);
        let holds = if is_state { Holds::State } else { Holds::Pack };
        let checked = self.location.check(stored, holds, read);
        checked.err().map(Error::into_damage).transpose()
    }

    /// Makes later reads skip the damage that [`StoredBackup::damage`] has found. Damaged packs yield their intact
    /// contents, and a partition with a damaged state is omitted. Fails if the first partition's state is damaged,
    /// because nothing can be read without it.
    pub fn read_around(&mut self, damage: &[Damage]) -> Result<(), Error> {
        let root = self.location.path();
        let of = |stored: &StoredFile| {
            let path = Some(root.join(&stored.file));
            damage.iter().find(|damage| damage.file == path)
        };

        if let Some(damage) = of(&self.manifest.first.state) {
            return Err(Error::Damaged(damage.clone()));
        }

        let damaged = self.manifest.files();
        let damaged = damaged.filter_map(|stored| Some((stored.file.clone(), of(stored)?.clone())));
        self.exceptions.lock().damaged.extend(damaged);

        let Manifest { others, left_out, .. } = &mut self.manifest;
        let lost = others.extract_if(.., |part| of(&part.state).is_some());
        left_out.extend(lost.map(|part| part.partition));
        Ok(())
    }

    /// Returns those `needed` contents that have no intact copy in the packs of `part`. `needed` must be sorted.
    ///
    /// Only packs that hold a needed content are verified. Afterwards, [`StoredBackup::contents`] skips the other packs
    /// and any damage.
    pub fn lost_contents(
        &self,
        part: &Part,
        needed: &[ContentName],
        read: &dyn Fn(u64),
    ) -> Result<Vec<ContentName>, Error> {
        let place = |content: &Content| {
            needed
                .binary_search(&(content.entry, content.ordinal, content.bytes))
                .ok()
        };

        let mut is_found = vec![false; needed.len()];
        let mut refusal = None;

        for stored in &part.packs {
            let list = Pack::open(&self.location, &stored.file).ok();
            let list = list.filter(|pack| pack.stored.hash == stored.hash);
            let is_needed =
                list.is_none_or(|pack| pack.contents.iter().any(|content| place(content).is_some()));

            let key = (part.partition, stored.file.clone());
            if needed.is_empty() || !is_needed {
                self.exceptions.lock().unneeded.insert(key);
                read(stored.bytes);
                continue;
            }

            self.exceptions.lock().unneeded.remove(&key);
            match self.damage_of(stored, read) {
                Ok(damage) => self
                    .exceptions
                    .lock()
                    .damaged
                    .extend(damage.map(|damage| (key.1, damage))),
                // A pack that the store refuses to serve matters only if the other packs lack a needed content.
                Err(error) if error.may_affect_only_one_file() => {
                    self.exceptions.lock().unneeded.insert(key);
                    refusal = Some(error);
                    continue;
                }
                Err(error) => return Err(error),
            }

            for at in self.listed_in(stored)?.iter().filter_map(place) {
                is_found[at] = true;
            }
        }

        let lost = needed.iter().zip(is_found).filter(|(_, is_found)| !is_found);
        let lost: Vec<ContentName> = lost.map(|(name, _)| *name).collect();
        refusal.filter(|_| !lost.is_empty()).map_or(Ok(lost), Err)
    }

    /// Returns the damage found so far, which later reads skip.
    pub fn known_damage(&self) -> Vec<Damage> {
        self.exceptions.lock().damaged.values().cloned().collect()
    }

    /// Returns a reader for the state of a part. The reader verifies checksums as it reads.
    pub fn state(&self, part: &Part) -> Result<StateReader, Error> {
        let frames = self
            .location
            .frames(&part.state, Holds::State)
            .map_err(as_damage)?;
        Ok(StateReader {
            frames,
            piece: Vec::new(),
            at: 0,
            error: None,
        })
    }

    /// Returns the descriptors of all contents in the packs of a part, including contents that the part does not need.
    pub fn listed(&self, part: &Part) -> Result<Vec<Content>, Error> {
        let mut listed = Vec::new();
        for stored in &part.packs {
            listed.append(&mut self.listed_in(stored)?);
        }
        Ok(listed)
    }

    fn listed_in(&self, stored: &StoredFile) -> Result<Vec<Content>, Error> {
        if !self.exceptions.lock().damaged.contains_key(&stored.file) {
            return Ok(Pack::open(&self.location, &stored.file)?.contents);
        }
        let mut intact = Vec::new();
        salvage::read(&self.location, stored, &mut |content, _| {
            intact.push(content);
            Ok::<_, Error>(())
        })?;
        Ok(intact)
    }

    /// Calls `each` for every content in the packs of a part, including contents that the part does not need.
    pub fn contents<E: From<Error>>(
        &self,
        part: &Part,
        each: &mut pack::EachContent<'_, E>,
    ) -> Result<(), E> {
        for stored in &part.packs {
            if self
                .exceptions
                .lock()
                .unneeded
                .contains(&(part.partition, stored.file.clone()))
            {
                continue;
            }

            let is_damaged = self.exceptions.lock().damaged.contains_key(&stored.file);
            if is_damaged {
                salvage::read(&self.location, stored, each)?;
            } else {
                pack::read(&self.location, stored, each)?;
            }
        }
        Ok(())
    }
}

fn as_damage(error: Error) -> Error {
    error.into_damage().map_or_else(|error| error, Error::Damaged)
}

/// A cache of verified files, each with its damage, if any. Backups share packs, so the cache avoids repeated reads.
#[derive(Debug, Default)]
pub struct CheckedFiles(BTreeMap<(String, String), Option<Damage>>);

/// A reader for the bytes of a state.
#[derive(Debug)]
pub struct StateReader {
    frames: FrameReader<Reader>,
    piece: Vec<u8>,
    at: usize,
    error: Option<Error>,
}

impl StateReader {
    /// Returns the cause of a failed read. Without the cause, a decoder would report an unavailable store as a damaged
    /// state.
    pub fn take_error(&mut self) -> Option<Error> {
        self.error.take().map(as_damage)
    }
}

impl Read for StateReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.at == self.piece.len() {
            let failed = |error| io::Error::other(self.error.insert(error).to_string());
            let Some(frame) = self.frames.frame().map_err(failed)? else {
                return Ok(0);
            };
            if frame.kind == Kind::State {
                self.piece.clear();
                self.piece.extend_from_slice(frame.payload);
                self.at = 0;
            }
        }

        let left = &self.piece[self.at..];
        let bytes = left.len().min(buffer.len());
        buffer[..bytes].copy_from_slice(&left[..bytes]);
        self.at += bytes;
        Ok(bytes)
    }
}
