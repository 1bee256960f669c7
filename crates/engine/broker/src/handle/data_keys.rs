//! Writes data keys to the journals before their first use, and keeps the partitions' copies in sync.
//!
//! A key is created in the first partition and copied to all other partitions. A content is encrypted only with a key
//! that its own partition stores, so every log stays readable if another log is lost.

use std::time::Duration;

use futures_util::future::BoxFuture;
use queue_core::{
    Command, DataKey, DeploymentKeys, LockedQueues, OperatorChange, QueueError, SAFE_DEFAULTS_LEVEL,
    SealChange,
};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, error, info, warn};
use types::{BASELINE, FreeTexts, PartitionId, TenantId};

use crate::handle::broker::Broker;
use crate::handle::route::Retries;
use crate::partition::{PartitionHandle, Status};
use crate::protocol::{Answer, BrokerError, Request};

/// Interval at which the journaled keys are compared with the configuration and between partitions.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// Maximum time to wait for a partition's first data key before a write, or for this node to apply a key change.
const KEY_WAIT: Duration = Duration::from_secs(5);

impl Broker {
    /// Returns whether the first partition has a data key that this node cannot decrypt. Such a node delivers no
    /// messages.
    pub fn lacks_data_keys(&self) -> bool {
        self.resources().keyring.is_locked()
    }

    /// Returns whether this node is configured to encrypt.
    pub fn is_set_to_encrypt(&self) -> bool {
        self.resources().keyring.is_on()
    }

    /// Returns whether the contents that this node accepts now are stored encrypted.
    pub fn encrypts_contents(&self) -> bool {
        self.resources().keyring.encrypts() && !self.postpones_encryption()
    }

    /// Returns whether this node is configured to encrypt, but the deployment has no data key yet, or a restored data
    /// key that is not sealed yet.
    pub fn awaits_data_key(&self) -> bool {
        self.is_set_to_encrypt() && (self.first().data_key().is_none() || self.has_plain_data_key())
    }

    /// Returns the data key in the form that needs no seal key, or `None` if this node cannot decrypt the key.
    pub(super) fn unsealed(&self, key: &DataKey) -> Option<DataKey> {
        // A partition's copy may still be sealed with a former seal key, so the first partition's copy is tried too.
        let first = self.first().sealing();
        let mut copies = std::iter::once(key).chain(first.data_keys.get(&key.id));
        copies.find_map(|copy| self.resources().keyring.unseal(copy).ok())
    }

    /// Returns whether a stored content is encrypted with a data key that this node lacks.
    pub fn lacks_key_of(&self, stored: &[u8]) -> bool {
        self.resources().keyring.lacks_key_of(stored)
    }

    /// Runs forever, journaling the configured encryption setting and syncing data keys between the first partition and
    /// the partitions that this node leads.
    pub async fn keep_data_keys(self) {
        let mut logged = None;
        loop {
            if self.status() == Status::Serving && self.first().has_caught_up() {
                let trouble = self.key_problem();
                if trouble != logged
                    && let Some(trouble) = trouble
                {
                    // Every rolling upgrade to encryption passes through the postponed state.
                    if self.postpones_encryption() {
                        warn!("{trouble}");
                    } else {
                        error!("{trouble}");
                    }
                }
                logged = trouble;

                let mut done = self.follow_setting().await;
                done = done.and(self.seal_restored_keys().await);
                for id in self.held().into_iter().skip(1) {
                    done = done.and(self.exchange_data_keys(id).await);
                }
                if let Err(reason) = done {
                    debug!(%reason, "a change of data keys failed and will be retried");
                }
            }

            sleep_until(Instant::now() + CHECK_EVERY).await;
        }
    }

    /// Pauses message expiry in the `locked` queues (those that cannot deliver because a seal key is missing) of this
    /// handle's partition, and resumes expiry in all other queues. Does nothing if that is already the state.
    pub async fn pause_retention(&self, locked: LockedQueues) -> Result<(), BrokerError> {
        let own = self.own();
        if own.operations().retention_pauses.locked == locked {
            return Ok(());
        }

        let is_paused = locked != LockedQueues::None;
        self.change_keys(own.id(), SealChange::PauseRetention(locked))
            .await?;

        if is_paused {
            warn!(partition = %own.id(), "retention is paused in the queues that cannot deliver without a missing seal key");
        } else {
            info!(partition = %own.id(), "retention runs again, because no seal key is missing");
        }
        Ok(())
    }

    /// Reseals all data keys with the current seal key, and adds a data key for new contents. Returns the number of
    /// keys before the rotation.
    pub async fn rotate_data_keys(&self) -> Result<usize, BrokerError> {
        self.catch_up_with(PartitionId::FIRST).await?;
        let keyring = &self.resources().keyring;
        let before = self.first().sealing();
        if before.data_keys.is_empty() {
            return Ok(0);
        }

        let resealed = before
            .data_keys
            .values()
            .map(|key| keyring.reseal(key))
            .collect::<Result<_, _>>()?;
        self.change_keys(PartitionId::FIRST, SealChange::MergeDataKeys(resealed))
            .await?;

        let mut done = self
            .change_keys(
                PartitionId::FIRST,
                keyring.generate(&before, self.first().level())?,
            )
            .await;

        let after = self.first().sealing();
        let placement = self.placement();
        // Continue after an error: one unavailable partition must not keep the other partitions on the old key.
        let ready: Vec<_> = placement.ids().filter(|id| placement.is_ready(*id)).collect();
        for id in ready {
            done = done.and(self.copy_data_keys(&after, id).await);
        }

        done.map(|()| before.data_keys.len())
    }

    /// Imports a backup's data keys for an account that is restored from the backup. Keys from another deployment are
    /// used only to decrypt.
    pub async fn import_data_keys(&self, account: TenantId, keys: &[DataKey]) -> Result<(), BrokerError> {
        if keys.is_empty() {
            return Ok(());
        }
        self.catch_up_with(PartitionId::FIRST).await?;

        let own = self.first().sealing();
        let mut foreign = Vec::new();
        for key in keys {
            // Known keys are not decrypted, so a backup from before a rotation does not need the former seal key.
            if own
                .data_keys
                .get(&key.id)
                .is_none_or(|known| known.created != key.created)
            {
                let key = match self.resources().keyring.reseal(key) {
                    // A deployment without a seal key stores the data key as plain as its other secrets.
                    Err(_)
                        if key.plain_material().is_some() && self.first().level() >= SAFE_DEFAULTS_LEVEL =>
                    {
                        key.clone()
                    }
                    resealed => resealed?,
                };
                foreign.push(DataKey {
                    generation: 0,
                    revision: 0,
                    ..key
                });
            }
        }

        if !foreign.is_empty() {
            self.change_keys(PartitionId::FIRST, SealChange::MergeDataKeys(foreign))
                .await?;
        }

        self.copy_data_keys(&self.first().sealing(), self.home(account))
            .await
    }

    /// Copies the data keys in `from` that are missing or outdated in the partition `to`, whether or not this node
    /// holds that partition.
    pub async fn copy_data_keys(&self, from: &DeploymentKeys, to: PartitionId) -> Result<(), BrokerError> {
        let known = self
            .table()
            .driver(to)
            .map(|driver| driver.handle().sealing())
            .unwrap_or_default();
        let lacking: Vec<_> = from
            .data_keys
            .values()
            .filter(|key| known.lacks(key))
            .cloned()
            .collect();

        if lacking.is_empty() {
            return Ok(());
        }
        self.change_keys(to, SealChange::MergeDataKeys(lacking)).await
    }

    /// Encrypts a request's contents and free texts. The future is boxed, so that it does not enlarge requests without
    /// encryption.
    pub(super) fn encrypt<'a>(&'a self, request: &'a mut Request) -> BoxFuture<'a, Result<(), BrokerError>> {
        Box::pin(async move {
            let (Some(account), Request::Write(write)) = (request.account(), request) else {
                return Ok(());
            };

            if write.command.has_plain_texts() {
                let subject = write.subject_of_texts();
                self.encrypt_texts(account, &subject, &mut write.command).await?;
            }

            if write.command.new_contents_mut().is_empty() {
                return Ok(());
            }
            let home = self.held_home(account)?;
            let key = self.data_key_of(&home).await?;
            key.map_or(Ok(()), |key| {
                self.resources().keyring.encrypt(key, &mut write.command)
            })
        })
    }

    /// Encrypts an account's free texts if encryption is on. `subject` names the object to which the texts belong.
    ///
    /// This is needed only for texts that the caller embeds in another value. The texts of a command are encrypted
    /// automatically.
    pub async fn encrypt_texts(
        &self,
        account: TenantId,
        subject: &str,
        texts: &mut (dyn FreeTexts + Send),
    ) -> Result<(), BrokerError> {
        if !self.resources().keyring.encrypts() {
            return Ok(());
        }

        let home = self.held_home(account)?;
        if let Some(key) = self.data_key_of(&home).await? {
            self.resources().keyring.encrypt_texts(key, subject, texts)?;
        }
        Ok(())
    }

    /// Decrypts free texts that were read directly from the state. Texts in the broker's responses are already
    /// decrypted.
    pub fn decrypt_texts(&self, texts: &mut dyn FreeTexts) -> Result<(), BrokerError> {
        let decrypted = self.resources().keyring.decrypt_texts(texts);
        decrypted.map_err(|_| BrokerError::Locked)
    }

    /// Returns the id of a partition's current data key, waiting for the first key if necessary.
    async fn data_key_of(&self, home: &PartitionHandle) -> Result<Option<u32>, BrokerError> {
        if let Some(key) = home.data_key() {
            return Ok(Some(key));
        }

        let waited = Box::pin(timeout(KEY_WAIT, self.await_data_key(home))).await;
        waited.map_err(|_| home.explain(BrokerError::NoLeader))?
    }

    /// Ensures that a partition has a data key, by creating the key or copying it from the first partition, and returns
    /// the key's id. Returns `None` while encryption is [postponed](Self::postpones_encryption).
    async fn await_data_key(&self, home: &PartitionHandle) -> Result<Option<u32>, BrokerError> {
        let _turn = home.key_turn().await;

        let mut tries = Retries::begin();
        while home.data_key().is_none() && !self.postpones_encryption() {
            let provided = async {
                self.require_data_key().await?;
                self.copy_data_keys(&self.first().sealing(), home.id()).await
            };
            match provided.await {
                Ok(()) if home.data_key().is_some() => {}
                // Retry on `LevelTooLow`, because partitions raise their feature levels one at a time.
                Ok(()) | Err(BrokerError::Unknown | BrokerError::Queue(QueueError::LevelTooLow)) => {
                    tries.pause(home).await?;
                }
                Err(error) => return Err(error),
            }
        }

        Ok(home.data_key())
    }

    /// Creates the deployment's first data key, unless a key already exists.
    async fn require_data_key(&self) -> Result<(), BrokerError> {
        if self.first().data_key().is_none() {
            self.catch_up_with(PartitionId::FIRST).await?;
        }

        let sealing = self.first().sealing();
        if sealing.current().is_some() {
            return Ok(());
        }

        let is_shared = self.resources().keyring.is_seal_key_shared();
        // Check again, because the other nodes may have reported while this node caught up.
        if self.postpones_encryption() {
            return Err(BrokerError::Unknown);
        }
        if self.lacks_data_keys() || !is_shared.ok_or(BrokerError::Unknown)? {
            // Do not create the key here: sealed with this node's seal key, it would lock out the nodes that have the
            // correct seal key.
            return Err(BrokerError::Locked);
        }

        let add = self
            .resources()
            .keyring
            .generate(&sealing, self.first().level())?;
        self.change_keys(PartitionId::FIRST, add).await
    }

    /// Journals the leader's encryption setting, which makes it the setting of the whole deployment.
    async fn follow_setting(&self) -> Result<(), BrokerError> {
        let first = self.first();
        let is_on = self.resources().keyring.is_on();
        let differs = first.sealing().encrypted_since.is_some() != is_on;
        let is_possible = !self.postpones_encryption() && !self.lacks_data_keys();
        if !differs || !first.leads() || !is_possible {
            return Ok(());
        }

        if is_on {
            self.require_data_key().await?;
        }
        self.change_keys(PartitionId::FIRST, SealChange::Encrypt { is_on })
            .await?;

        if is_on {
            info!("new message bodies are encrypted from now on");
        } else {
            warn!("new message bodies are no longer encrypted, because store.encryption is not `seal`");
        }
        Ok(())
    }

    /// Seals the data keys that a restore without a seal key has stored plain. New contents get a new data key, because
    /// the restored snapshot keeps the plain keys until it is deleted.
    async fn seal_restored_keys(&self) -> Result<(), BrokerError> {
        let keyring = &self.resources().keyring;
        let may_seal = keyring.is_on() && self.first().leads() && keyring.is_seal_key_shared() == Some(true);
        if may_seal && self.has_plain_data_key() && !keyring.postpones(self.first().level()) {
            let count = self.rotate_data_keys().await?;
            info!(count, "sealed the data keys of a restored backup");
        }
        Ok(())
    }

    fn has_plain_data_key(&self) -> bool {
        let sealing = self.first().sealing();
        sealing
            .data_keys
            .values()
            .any(|key| key.plain_material().is_some())
    }

    /// Syncs data keys between the first partition and partition `id`. Keys are copied in both directions, because the
    /// first partition may have lost its log.
    async fn exchange_data_keys(&self, id: PartitionId) -> Result<(), BrokerError> {
        let partition = self.in_partition(id)?;
        if !partition.leads() || !self.placement().is_ready(id) {
            return Ok(());
        }

        self.copy_data_keys(&self.first().sealing(), id).await?;
        self.copy_data_keys(&partition.own().sealing(), PartitionId::FIRST)
            .await
    }

    fn key_problem(&self) -> Option<&'static str> {
        if self.lacks_data_keys() {
            return Some(
                "cannot decrypt the data keys, so this node delivers no messages: restart it with the auth.seal_key that they were sealed with",
            );
        }

        let keyring = &self.resources().keyring;
        if !keyring.is_on() {
            return None;
        }
        if self.postpones_encryption() {
            return Some(
                "message bodies are not encrypted until all nodes have this version and auth.seal_key",
            );
        }
        if self.first().data_key().is_none() && keyring.is_seal_key_shared() == Some(false) {
            return Some(
                "other nodes lack this node's auth.seal_key, so it creates no data key and accepts no messages: see `holdfast seal status`",
            );
        }
        None
    }

    /// Returns whether the deployment has never encrypted, and cannot begin yet because some node could not decrypt.
    fn postpones_encryption(&self) -> bool {
        let first = self.first();
        // A node that is still catching up or reading its log may not have seen the data key.
        let is_known = first.has_caught_up() && first.level() >= BASELINE;
        is_known && first.data_key().is_none() && self.resources().keyring.postpones(first.level())
    }

    /// Changes a partition's keys. If this node holds the partition, also waits until this node has applied the change.
    async fn change_keys(&self, id: PartitionId, change: SealChange) -> Result<(), BrokerError> {
        let command = Command::Operate(Box::new(OperatorChange::Seal(change)));
        <()>::from_reply(self.write_in(id, command).await?)?;
        self.catch_up_with(id).await
    }

    pub(super) fn catch_up_with(&self, id: PartitionId) -> BoxFuture<'_, Result<(), BrokerError>> {
        Box::pin(async move {
            let held = self.in_partition(id).ok();
            let Some(partition) = held.filter(|held| id == PartitionId::FIRST || held.is_usable()) else {
                return Ok(());
            };

            let caught_up = timeout(KEY_WAIT, partition.has_caught_up()).await;
            caught_up.map_err(|_| partition.own().explain(BrokerError::NoLeader))?
        })
    }
}
