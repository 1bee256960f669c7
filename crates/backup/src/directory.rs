//! A directory of backups: which there are, and what of the files nobody needs.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::manifest::{EXTENSION, Manifest};
use crate::pack::{FILE_MODE, Pack, number_of};

const LOCK: &str = "lock";
/// What the file of a state is called after the id of its backup.
const STATE: &str = ".state";
const TEMPORARY: &str = ".tmp";
const DIRECTORY_MODE: u32 = 0o700;

/// The id of a backup, with its manifest or what is wrong with that.
pub type Listed = (String, Result<Manifest, Error>);

/// A directory of backups that nobody else writes to.
#[derive(Debug)]
pub struct Directory {
    pub(crate) root: PathBuf,
    _lock: File,
}

impl Directory {
    /// Takes a directory, and makes it if it is not there.
    pub fn lock(root: &Path) -> Result<Self, Error> {
        let mut builder = DirBuilder::new();
        builder
            .recursive(true)
            .mode(DIRECTORY_MODE)
            .create(root)
            .map_err(Error::io("make", root))?;
        let path = root.join(LOCK);
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(&path)
            .map_err(Error::io("open", &path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::Locked {
                    directory: root.display().to_string(),
                });
            }
            Err(TryLockError::Error(source)) => return Err(Error::io("lock", &path)(source)),
        }
        Ok(Self {
            root: root.to_owned(),
            _lock: lock,
        })
    }

    /// Returns the ids of all backups, the oldest first, each with its manifest or what is wrong with that.
    pub fn list(root: &Path) -> Result<Vec<Listed>, Error> {
        let ids = ids(root)?;
        let read = |id: String| {
            let manifest = Manifest::read(&manifest_path(root, &id));
            (id, manifest)
        };
        Ok(ids.into_iter().map(read).collect())
    }

    /// Whether a directory holds backups, or what an interrupted one has left.
    pub fn is_one(root: &Path) -> bool {
        let is_ours = |name: &String| name.ends_with(&format!(".{EXTENSION}")) || number_of(name).is_some();
        names(root).is_ok_and(|names| names.iter().any(is_ours))
    }

    /// Returns the last entry of which no contents have to be sent: those of the newest backup are here, and those that came
    /// after it for one that was interrupted.
    pub fn through(&self) -> Result<u64, Error> {
        let manifests = Self::list(&self.root)?;
        let mut used = BTreeSet::new();
        let mut through = 0;
        for manifest in manifests
            .iter()
            .filter_map(|(_, manifest)| manifest.as_ref().ok())
        {
            through = manifest.first.entry.max(manifest.first.through);
            used.extend(manifest.files().map(|file| file.file.as_str()));
        }
        let mut packs = self.packs()?;
        packs.retain(|pack| !used.contains(pack.stored.file.as_str()));
        packs.sort_by_key(|pack| pack.number);
        for pack in packs {
            if pack.after <= through {
                through = through.max(pack.through);
            }
        }
        Ok(through)
    }

    /// Returns all packs that can be read, the newest first: one that is damaged is sent again.
    pub(crate) fn packs(&self) -> Result<Vec<Pack>, Error> {
        let mut packs = Vec::new();
        self.add_new_packs(&mut packs)?;
        Ok(packs)
    }

    /// Brings what [`Directory::packs`] returned up to date.
    pub(crate) fn add_new_packs(&self, packs: &mut Vec<Pack>) -> Result<(), Error> {
        let newest = packs.first().map(|pack| pack.number);
        let names = names(&self.root)?;
        let newer = names.into_iter().filter(|name| number_of(name) > newest);
        packs.extend(newer.filter_map(|name| Pack::open(&self.root, &name).ok()));
        packs.sort_by_key(|pack| std::cmp::Reverse(pack.number));
        Ok(())
    }

    /// Returns the number of the next pack.
    pub(crate) fn next_pack(&self) -> Result<u64, Error> {
        let names = names(&self.root)?;
        let highest = names.iter().filter_map(|name| number_of(name)).max();
        Ok(highest.unwrap_or(0) + 1)
    }

    /// Returns an id for a backup that is begun at this time. It stands behind all others, also behind those that were begun under a
    /// later date.
    pub fn new_id(&self, time: &str) -> Result<String, Error> {
        let last = ids(&self.root)?.pop().unwrap_or_default();
        let (last_time, number) = place(&last);
        Ok(match time > last_time {
            true => time.to_owned(),
            false => format!("{last_time}-{:02}", number + 1),
        })
    }

    /// Returns a partition that the newest backup leaves out, and of which this backup is the last to have a part.
    pub fn last_part_in(backups: &[Listed], id: &str) -> Option<u32> {
        let manifests = || {
            backups
                .iter()
                .rev()
                .filter_map(|(_, manifest)| manifest.as_ref().ok())
        };
        let is_last = |partition: &u32| {
            let last = manifests().find(|manifest| manifest.part(*partition).is_some());
            last.is_some_and(|manifest| manifest.id == id)
        };
        manifests().next()?.left_out.iter().copied().find(is_last)
    }

    /// Deletes a backup and what no other one needs. Returns how many bytes that frees.
    pub fn delete(&self, id: &str) -> Result<u64, Error> {
        let path = manifest_path(&self.root, id);
        if !is_id(id) || !path.exists() {
            return Err(no_such_backup(&self.root, id));
        }
        let needed = self.needed(Some(id))?;
        // First, so that there is never a backup of which something is missing.
        fs::remove_file(&path).map_err(Error::io("remove", &path))?;
        sync(&self.root)?;
        self.remove_but(&needed)
    }

    /// Removes what no backup needs.
    pub(crate) fn clean(&self) -> Result<u64, Error> {
        self.remove_but(&self.needed(None)?)
    }

    /// Returns the files of all backups but one. An error if one of them cannot say what it needs.
    fn needed(&self, but: Option<&str>) -> Result<BTreeSet<String>, Error> {
        let mut needed = BTreeSet::new();
        for (id, manifest) in Self::list(&self.root)? {
            if but != Some(id.as_str()) {
                needed.extend(manifest?.files().map(|file| file.file.clone()));
            }
        }
        Ok(needed)
    }

    fn remove_but(&self, needed: &BTreeSet<String>) -> Result<u64, Error> {
        let is_ours = |name: &String| number_of(name).is_some() || name.ends_with(STATE);
        let mut freed = 0;
        for name in names(&self.root)?.iter().filter(|name| is_ours(name)) {
            if !needed.contains(name) {
                let path = self.root.join(name);
                freed += fs::metadata(&path).map_err(Error::io("read", &path))?.len();
                fs::remove_file(&path).map_err(Error::io("remove", &path))?;
            }
        }
        Ok(freed)
    }

    /// Removes files that were never finished.
    pub(crate) fn remove_temporary(&self) -> Result<(), Error> {
        for name in names(&self.root)?.iter().filter(|name| name.ends_with(TEMPORARY)) {
            let path = self.root.join(name);
            fs::remove_file(&path).map_err(Error::io("remove", &path))?;
        }
        Ok(())
    }
}

/// Returns the ids of all backups, the oldest first.
fn ids(root: &Path) -> Result<Vec<String>, Error> {
    let names = names(root)?.into_iter();
    let mut ids: Vec<_> = names
        .filter_map(|name| Some(name.strip_suffix(EXTENSION)?.strip_suffix('.')?.to_owned()))
        .collect();
    ids.sort_unstable_by(|a, b| place(a).cmp(&place(b)));
    Ok(ids)
}

/// Returns where an id stands among others: the time in it, and its number among those with the same time.
fn place(id: &str) -> (&str, u64) {
    let numbered = id
        .rsplit_once('-')
        .and_then(|(time, number)| Some((time, number.parse().ok()?)));
    numbered.unwrap_or((id, 1))
}

/// Whether a text can be the id of a backup: it never leads out of the directory.
fn is_id(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

pub(crate) fn no_such_backup(root: &Path, id: &str) -> Error {
    Error::NoSuchBackup {
        directory: root.display().to_string(),
        id: id.to_owned(),
    }
}

pub(crate) fn manifest_path(root: &Path, id: &str) -> PathBuf {
    root.join(format!("{id}.{EXTENSION}"))
}

pub(crate) fn state_name(id: &str, partition: u32) -> String {
    match partition {
        0 => format!("{id}{STATE}"),
        partition => format!("{id}.{partition}{STATE}"),
    }
}

/// Returns the names of all files in order.
fn names(root: &Path) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root).map_err(Error::io("list", root))? {
        let entry = entry.map_err(Error::io("list", root))?;
        // A name that is not UTF-8 is none of ours.
        names.extend(entry.file_name().into_string());
    }
    names.sort_unstable();
    Ok(names)
}

/// Makes changes of names durable.
pub(crate) fn sync(root: &Path) -> Result<(), Error> {
    let synced = File::open(root).and_then(|directory| directory.sync_all());
    synced.map_err(Error::io("sync", root))
}
