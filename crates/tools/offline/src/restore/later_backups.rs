//! Reads the access rules in the backups that were taken after the backup being restored.
//!
//! A directory can hold backups of several histories: of a server that started empty after a loss, or onto which an
//! older backup was restored. A credential that such a backup lacks was not necessarily withdrawn. The audit log tells
//! the cases apart, because it travels with the credentials: a state *descends* from another if it has the other's last
//! note.

use backup::{Directory, Error, Location, Manifest, StoredBackup};
use queue_core::{NOTES_MAX, Operations, Partition};
use types::TenantId;

use crate::backups::states::read_part;
use crate::failure::Failure;
use crate::restore::policies::{LaterPolicies, Policies};
use crate::restore::webhooks::LaterWebhooks;

/// The backups that follow the restored one.
#[derive(Debug, Default)]
pub(super) struct LaterBackups {
    /// The ids of all later backups, newest first.
    ids: Vec<String>,
    /// The credentials in the readable backups, newest first. A backup is left out if the next one repeats them.
    pub(super) readable: Vec<LaterBackup>,
    /// The policies in all backups that descend from the restored one.
    pub(super) policies: LaterPolicies,
    /// The webhooks in all backups that descend from the restored one.
    pub(super) webhooks: LaterWebhooks,
    /// The id and the error of each unreadable backup that may know more than the readable ones.
    pub(super) unreadable: Vec<(String, String)>,
    /// The id and the error of each other unreadable backup, newest first. Such a backup may still have the last policy
    /// of a resource that was deleted afterwards.
    skipped: Vec<(String, String)>,
}

/// The credentials in one later backup.
#[derive(Debug)]
pub(super) struct LaterBackup {
    pub(super) id: String,
    pub(super) operations: Operations,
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

        let mut later = Self {
            ids: listed.iter().map(|(id, _)| id.clone()).collect(),
            ..Self::default()
        };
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
            let is_continued = last_read.as_ref().is_some_and(|next| continues(next, &manifest));

            match later.read_one(location, &id, &ancestor, is_continued) {
                Ok(()) => last_read = Some(manifest),
                Err(failure) if is_continued => later.skipped.push((id, failure.cause)),
                Err(failure) => later.add_unreadable(id, failure.cause),
            }
        }
        Ok(later)
    }

    /// Counts the skipped backups as unreadable if they are newer than `last`, the last backup that shows a resource.
    pub(super) fn require_backups_after(&mut self, last: Option<&str>) {
        let newer = self.ids.iter().take_while(|id| Some(id.as_str()) != last);
        let is_newer = |(id, _): &mut (String, String)| newer.clone().any(|one| *one == *id);
        self.unreadable.extend(self.skipped.extract_if(.., is_newer));
    }

    /// Reads one backup. `is_continued` is set if a readable, even later backup has the same history.
    fn read_one(
        &mut self,
        location: &Location,
        id: &str,
        ancestor: &Ancestry,
        is_continued: bool,
    ) -> Result<(), Failure> {
        let stored = StoredBackup::open(location, Some(id))?;
        let manifest = stored.manifest();

        let mut first = read_part(&stored, &manifest.first)?;
        let ancestry = Ancestry::new(&first);
        let is_descendant = ancestry.descends_from(ancestor);

        if is_descendant {
            let placement = &ancestry.operations.placement;
            self.add_resources(id, &mut first, &|account| placement.home(account).0 == 0);
            drop(first);

            // The credentials count even if the state of another partition is unreadable.
            for part in manifest.parts().skip(1) {
                let is_at_home = |account| placement.home(account).0 == part.partition;
                match read_part(&stored, part) {
                    Ok(mut state) => self.add_resources(id, &mut state, &is_at_home),
                    Err(failure) => self.add_unreadable(id.to_owned(), failure.cause),
                }
            }
        }

        // Every change of a credential leaves a note.
        let last_note = ancestry.operations.notes.back();
        let is_repeated = |next: &LaterBackup| next.operations.notes.back() == last_note;
        if is_continued && self.readable.last().is_some_and(is_repeated) {
            return Ok(());
        }

        let mut newer = self.readable.iter();
        let is_superseded =
            is_continued || newer.any(|newer| has_last_note(&newer.operations, &ancestry.operations));
        self.readable.push(LaterBackup {
            id: id.to_owned(),
            is_descendant,
            is_superseded,
            operations: ancestry.operations,
        });
        Ok(())
    }

    /// Adds the policies and the webhooks of the selected accounts in one state of the backup `id`.
    fn add_resources(&mut self, id: &str, state: &mut Partition, is_selected: &dyn Fn(TenantId) -> bool) {
        let mut policies = Policies::default();
        policies.add(state, is_selected);

        self.policies.add(id, policies);
        self.webhooks.add(id, state, is_selected);
    }

    /// Records an unreadable backup. It is only skipped if an even later one shows what became of the restored
    /// credentials.
    fn add_unreadable(&mut self, id: String, cause: String) {
        let backups = if self.readable.iter().any(|newer| newer.is_descendant) {
            &mut self.skipped
        } else {
            &mut self.unreadable
        };

        if backups.last().is_none_or(|(last, _)| *last != id) {
            backups.push((id, cause));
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

        let dropped_until = self
            .operations
            .notes_dropped_until(|account| account == last.account());
        let has_dropped_it = notes.len() >= NOTES_MAX && dropped_until >= Some(last.at);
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
