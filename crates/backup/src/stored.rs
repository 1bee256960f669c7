//! A backup in its directory, to be checked and restored.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::PathBuf;

use crate::content::Content;
use crate::directory::{ids, no_such_backup};
use crate::error::{Damage, Error};
use crate::frame::{FrameReader, Holds, Kind};
use crate::location::{Location, Reader, manifest_name};
use crate::manifest::{Manifest, Part, StoredFile};
use crate::pack::{self, Pack};

/// A stored backup.
#[derive(Debug)]
pub struct Stored {
    location: Location,
    manifest: Manifest,
}

impl Stored {
    /// Opens a backup: the newest one if none is named.
    pub fn open(location: &Location, id: Option<&str>) -> Result<Self, Error> {
        let found = ids(location)?
            .into_iter()
            .rfind(|found| id.is_none_or(|id| id == found));
        let found = found.ok_or_else(|| no_such_backup(location, id.unwrap_or("at all")))?;
        let manifest = location.manifest(&found)?;
        let key = location.key.clone().filter(|_| manifest.key_id.is_some());
        Ok(Self {
            location: location.clone().with_key(key),
            manifest,
        })
    }

    /// Returns where it is.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// Returns what it consists of.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns where its manifest is.
    pub fn path(&self) -> PathBuf {
        self.location.path().join(manifest_name(&self.manifest.id))
    }

    /// Reads every file of it that was not checked before, and returns what is damaged: the first place in each file.
    pub fn damage(&self, checked: &mut Checked) -> Result<Vec<Damage>, Error> {
        self.damage_with_progress(checked, &|_| {})
    }

    /// Does the same, and tells `read` each time how many more bytes it has read.
    pub fn damage_with_progress(
        &self,
        checked: &mut Checked,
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
        match self.check(stored, read) {
            Ok(()) => Ok(None),
            Err(Error::Damaged(damage)) => Ok(Some(damage)),
            Err(error) if error.is_not_found() => Ok(Some(Damage {
                file: Some(self.location.path().join(&stored.file)),
                offset: 0,
                reason: "it is not there".to_owned(),
            })),
            Err(error) => Err(error),
        }
    }

    fn check(&self, stored: &StoredFile, read: &dyn Fn(u64)) -> Result<(), Error> {
        let holds = match self.manifest.parts().any(|part| part.state.file == stored.file) {
            true => Holds::State,
            false => Holds::Pack,
        };
        let mut frames = self.location.frames(stored, holds)?;
        let mut told = 0;
        while let Some(frame) = frames.frame()? {
            read(frame.offset.saturating_sub(told));
            told = frame.offset;
        }
        read(stored.bytes.saturating_sub(told));
        Ok(())
    }

    /// Returns what reads the state of a part.
    pub fn state(&self, part: &Part) -> Result<StateReader, Error> {
        let frames = self.location.frames(&part.state, Holds::State)?;
        Ok(StateReader {
            frames,
            piece: Vec::new(),
            at: 0,
            error: None,
        })
    }

    /// Returns the names of all contents in the packs of a part, those included that it does not need.
    pub fn listed(&self, part: &Part) -> Result<Vec<Content>, Error> {
        let mut listed = Vec::new();
        for stored in &part.packs {
            listed.append(&mut Pack::open(&self.location, &stored.file)?.contents);
        }
        Ok(listed)
    }

    /// Gives every content of the packs of a part, those included that it does not need.
    pub fn contents<E: From<Error>>(
        &self,
        part: &Part,
        each: &mut pack::EachContent<'_, E>,
    ) -> Result<(), E> {
        part.packs
            .iter()
            .try_for_each(|pack| pack::read(&self.location, pack, each))
    }
}

/// Files that were checked, each with what is wrong with it: backups share packs.
#[derive(Debug, Default)]
pub struct Checked(BTreeMap<(String, String), Option<Damage>>);

/// Reads the bytes of a state.
#[derive(Debug)]
pub struct StateReader {
    frames: FrameReader<Reader>,
    piece: Vec<u8>,
    at: usize,
    error: Option<Error>,
}

impl StateReader {
    /// Returns why a read has failed. A decoder would take an unavailable store for a damaged state.
    pub fn take_error(&mut self) -> Option<Error> {
        self.error.take()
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
