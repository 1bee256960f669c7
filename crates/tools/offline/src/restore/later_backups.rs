//! Reads the access rules in the backups that were taken after the backup being restored.
//!
//! A directory can hold backups of several histories: of a server that started empty after a loss, or onto which an
//! older backup was restored. A credential that such a backup lacks was not necessarily withdrawn. The audit log tells
//! the cases apart, because it travels with the credentials: a state *descends* from another if it has the other's last
//! note.

use backup::{Directory, Error, Location, Manifest, StoredBackup};
use queue_core::{NOTES_MAX, Operations, Partition};

use crate::backups::states::read_part;
use crate::failure::Failure;
use crate::restore::policies::Policies;

/// The backups that follow the restored one.
#[derive(Debug, Default)]
pub(super) struct LaterBackups {
    /// The last readable backup of each history, newest first.
    pub(super) readable: Vec<LaterBackup>,
    /// The id and the error of each unreadable backup that may know more than the readable ones.
    pub(super) unreadable: Vec<(String, String)>,
}

/// The access rules in one later backup.
#[derive(Debug)]
pub(super) struct LaterBackup {
    pub(super) id: String,
    pub(super) operations: Operations,
    pub(super) policies: Policies,
    /// Whether the state descends from the restored state, so that a missing credential was removed.
    pub(super) is_descendant: bool,
    /// Whether an even later backup descends from this one, and so has the more recent credentials.
    pub(super) is_superseded: bool,
}

/// The parts of a state that show its ancestry.
struct Ancestry {
    operations: Operations,
    /// The first key for receipt handles, which a deployment keeps through all restores.
    origin: Option<[u8; 32]>,
}

impl LaterBackups {
    /// Reads the backups that follow `restored` in its directory.
    pub(super) fn read(restored: &StoredBackup) -> Result<Self, Failure> {
        let location = restored.location();
        let listed = Directory::list(location)?.into_iter().rev();
        let listed: Vec<_> = listed
            .take_while(|(id, _)| *id != restored.manifest().id)
            .collect();

        let mut later = Self::default();
        if listed.is_empty() {
            return Ok(later);
        }
        let ancestor = Ancestry::new(&read_part(restored, &restored.manifest().first)?);

        let mut last_read: Option<Manifest> = None;
        for (id, manifest) in listed {
            let manifest = match manifest {
                Ok(manifest) => manifest,
                // The backup was pruned after the directory was listed.
                Err(Error::NoSuchBackup { .. }) => continue,
                Err(error) => {
                    later.add_unreadable(id, error.to_string());
                    continue;
                }
            };
            if last_read.as_ref().is_some_and(|next| continues(next, &manifest)) {
                continue;
            }

            match later.read_one(location, &id, &ancestor) {
                Ok(()) => last_read = Some(manifest),
                Err(failure) => later.add_unreadable(id, failure.cause),
            }
        }
        Ok(later)
    }

    fn read_one(&mut self, location: &Location, id: &str, ancestor: &Ancestry) -> Result<(), Failure> {
        let stored = StoredBackup::open(location, Some(id))?;
        let manifest = stored.manifest();

        let first = read_part(&stored, &manifest.first)?;
        let ancestry = Ancestry::new(&first);
        let placement = ancestry.operations.placement.clone();
        let mut policies = Policies::default();
        policies.add(&first, &|account| placement.home(account).0 == 0);
        drop(first);

        // The credentials count even if the state of another partition is unreadable.
        let mut others = manifest.parts().skip(1);
        let read_others = others.try_for_each(|part| {
            let is_at_home = |account| placement.home(account).0 == part.partition;
            read_part(&stored, part).map(|state| policies.add(&state, &is_at_home))
        });
        if let Err(failure) = read_others {
            self.add_unreadable(id.to_owned(), failure.cause);
        }

        let mut newer = self.readable.iter();
        let is_superseded = newer.any(|newer| has_last_note(&newer.operations, &ancestry.operations));
        self.readable.push(LaterBackup {
            id: id.to_owned(),
            policies,
            is_descendant: ancestry.descends_from(ancestor),
            is_superseded,
            operations: ancestry.operations,
        });
        Ok(())
    }

    /// Records an unreadable backup, unless an even later one shows what became of the restored credentials.
    fn add_unreadable(&mut self, id: String, cause: String) {
        if !self.readable.iter().any(|newer| newer.is_descendant) {
            self.unreadable.push((id, cause));
        }
    }
}

impl Ancestry {
    fn new(first: &Partition) -> Self {
        Self {
            operations: first.operations().clone(),
            origin: first.seal_keys().first().copied(),
        }
    }

    fn descends_from(&self, ancestor: &Self) -> bool {
        let notes = &self.operations.notes;
        let Some(last) = ancestor.operations.notes.back() else {
            return self.origin == ancestor.origin;
        };

        let has_dropped_it =
            notes.len() >= NOTES_MAX && notes.front().is_some_and(|first| first.at >= last.at);
        notes.contains(last) || (has_dropped_it && self.origin == ancestor.origin)
    }
}

fn has_last_note(later: &Operations, earlier: &Operations) -> bool {
    earlier
        .notes
        .back()
        .is_some_and(|last| later.notes.contains(last))
}

/// Returns whether every partition of `earlier` continues in `later` without a loss or a restore.
fn continues(later: &Manifest, earlier: &Manifest) -> bool {
    earlier.parts().all(|before| {
        later.part(before.partition).is_some_and(|after| {
            before.history.is_some() && before.history == after.history && before.entry <= after.entry
        })
    })
}
