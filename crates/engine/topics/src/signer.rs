//! The RSA key that signs messages for all topics. The key is generated on first use and written to the journal, so
//! every node has it.
//!
//! ```text
//! stored key   certificate as PEM | 0 | sealed private key (PKCS #8 in base64)
//! ```

use std::error::Error;
use std::fmt::{self, Debug};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use broker::{Broker, BrokerError};
use getrandom::SysRng;
use parking_lot::RwLock;
use queue_core::{
    Content, OperatorChange, Publication, ResealedSecret, SealChange, SealedSecret, Topic, TopicStep,
};
use rcgen::{CertificateParams, DnType, KeyPair};
use rsa::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use rsa::{Pkcs1v15Sign, PrivateKey};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;
use types::TopicKey;

use crate::layout::timestamp;

const KEY_BITS: usize = 2_048;

type StoredKeys = Arc<[Box<[u8]>]>;

/// An interface for sealing (encrypting) secrets before they are written to the journal.
pub trait Vault: Debug + Send + Sync {
    /// Returns the stored form of the secret with this name.
    fn seal(&self, name: &str, secret: &str) -> Box<[u8]>;
    /// Returns the secret; `None` if it was sealed with another key.
    fn open(&self, name: &str, stored: &[u8]) -> Option<String>;
}

/// The manager of the server's signing key, which loads the key or generates it.
#[derive(Debug)]
pub struct Signer {
    broker: Broker,
    vault: Arc<dyn Vault>,
    /// The key in use, and the list of stored keys from which the key was loaded.
    opened: RwLock<Option<(StoredKeys, Arc<SigningKey>)>>,
    /// A generated key that may not be stored yet. The key is kept so that a caller that disconnects does not cause
    /// another expensive key generation.
    unstored: Mutex<Option<Box<[u8]>>>,
}

/// A decrypted private key that signs messages.
pub struct SigningKey {
    /// The certificate's id, which appears in the certificate's URL.
    pub certificate: String,
    key: PrivateKey,
}

impl Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.certificate)
    }
}

impl SigningKey {
    /// Signs fields, each as `name\nvalue\n`. That takes about a millisecond.
    pub fn sign<'a>(&self, version: u8, fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
        let text: String = fields
            .into_iter()
            .flat_map(|(name, value)| [name, "\n", value, "\n"])
            .collect();
        let (scheme, hash) = match version {
            2 => (Pkcs1v15Sign::new::<Sha256>(), Sha256::digest(&text).to_vec()),
            _ => (Pkcs1v15Sign::new::<Sha1>(), Sha1::digest(&text).to_vec()),
        };
        self.key
            .sign_with_rng(&mut SysRng, scheme, &hash)
            .expect("a hash is shorter than the key")
    }

    /// Signs a published message, and returns its stored form with that signature.
    pub fn encode_signed(&self, publication: Publication<'_>, content: &Content<'_>) -> Vec<u8> {
        let id = content.message_id.to_string();
        let time = timestamp(publication.time);

        let mut fields = vec![("Message", content.body), ("MessageId", &id)];
        fields.extend(publication.subject.map(|subject| ("Subject", subject)));
        fields.extend([
            ("Timestamp", &*time),
            ("TopicArn", publication.topic_arn),
            ("Type", "Notification"),
        ]);

        let signed = Publication {
            signature: &self.sign(publication.signature_version, fields),
            certificate: &self.certificate,
            ..publication
        };
        signed.encode(content)
    }
}

impl Signer {
    pub(crate) fn new(broker: &Broker, vault: Arc<dyn Vault>) -> Self {
        Self {
            broker: broker.for_operators(),
            vault,
            opened: RwLock::default(),
            unstored: Mutex::default(),
        }
    }

    /// Returns the cached signing key without waiting, if the key was already decrypted and the stored keys have not
    /// changed since.
    pub fn known(&self) -> Option<Arc<SigningKey>> {
        let (stored, key) = self.opened.read().clone()?;
        Arc::ptr_eq(&stored, &self.broker.topics().signing_keys()).then_some(key)
    }

    /// Returns the signing key, generating and storing a new key if this node cannot decrypt any stored key. A new key
    /// is stored through a change to `topic`, which must exist.
    pub async fn key(&self, topic: &TopicKey) -> Result<Arc<SigningKey>, BrokerError> {
        let mut unstored = self.unstored.lock().await;
        if let Some(key) = self.known() {
            return Ok(key);
        }

        // The keys are stored in the first partition. Start with the local copy, so that other partitions do not depend
        // on the first being available.
        let mut stored = if self.broker.is_partitioned() {
            self.broker.topics().signing_keys()
        } else {
            self.broker.current_topics().await?.signing_keys()
        };
        let mut is_current = !self.broker.is_partitioned();

        loop {
            if let Some(key) = self.newest(&stored) {
                *self.opened.write() = Some((stored, key.clone()));
                *unstored = None;
                return Ok(key);
            }

            if is_current {
                let key = unstored.get_or_insert_with(|| self.new_key()).clone();
                let known = u32::try_from(stored.len()).unwrap_or(u32::MAX);
                self.broker
                    .change_topic(topic, TopicStep::AddSigningKey { known, key })
                    .await?;
            }

            stored = self.broker.current_topics().await?.signing_keys();
            is_current = true;
        }
    }

    /// Replaces every stored key. The old certificates are no longer served, so messages signed with the old keys can
    /// no longer be verified.
    pub async fn replace_keys(&self) -> Result<(), BrokerError> {
        let stored = self.broker.current_topics().await?.signing_keys();
        for old in &*stored {
            let secret = SealedSecret::SigningKey;
            let old = old.clone();
            let new = self.new_key();
            let change = SealChange::Reseal(vec![ResealedSecret { secret, old, new }]);
            self.broker.operate(OperatorChange::Seal(change)).await?;
        }
        Ok(())
    }

    /// Returns the certificate of this id as PEM.
    pub async fn certificate(&self, id: &str) -> Result<Option<Vec<u8>>, BrokerError> {
        let find = |keys: &[Box<[u8]>]| {
            keys.iter()
                .filter_map(|key| split(key))
                .map(|(pem, _)| pem)
                .find(|pem| id_of(pem) == id)
                .map(Vec::from)
        };
        match find(&self.broker.topics().signing_keys()) {
            Some(pem) => Ok(Some(pem)),
            None => Ok(find(&self.broker.current_topics().await?.signing_keys())),
        }
    }

    fn newest(&self, stored: &[Box<[u8]>]) -> Option<Arc<SigningKey>> {
        stored
            .iter()
            .rev()
            .find_map(|stored| self.open(stored))
            .map(Arc::new)
    }

    fn open(&self, stored: &[u8]) -> Option<SigningKey> {
        let (certificate, sealed) = sealed_private_key(stored)?;
        let der = BASE64_STANDARD
            .decode(self.vault.open(&certificate, sealed)?)
            .ok()?;
        Some(SigningKey {
            certificate,
            key: PrivateKey::from_pkcs8_der(&der).ok()?,
        })
    }

    fn new_key(&self) -> Box<[u8]> {
        turns::aside(|| self.generate()).expect("a new RSA key can sign its own certificate")
    }

    fn generate(&self) -> Result<Box<[u8]>, Box<dyn Error>> {
        let der = PrivateKey::new(&mut SysRng, KEY_BITS)?.to_pkcs8_der()?;

        let mut parameters = CertificateParams::default();
        parameters
            .distinguished_name
            .push(DnType::CommonName, "Holdfast topics");
        let pem = parameters.self_signed(&KeyPair::try_from(der.as_bytes())?)?.pem();

        let sealed = self
            .vault
            .seal(&id_of(pem.as_bytes()), &BASE64_STANDARD.encode(der.as_bytes()));
        Ok([pem.as_bytes(), &[0], &sealed].concat().into())
    }
}

/// Returns the version of a topic's signatures.
pub fn signature_version(topic: &Topic) -> u8 {
    1 + u8::from(
        topic
            .attributes
            .get("SignatureVersion")
            .is_some_and(|version| &**version == "2"),
    )
}

/// Returns the certificate id of a stored signing key, which is also the key's name in the vault, and the encrypted
/// private key.
pub fn sealed_private_key(stored: &[u8]) -> Option<(String, &[u8])> {
    split(stored).map(|(pem, sealed)| (id_of(pem), sealed))
}

fn split(stored: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = stored.iter().position(|byte| *byte == 0)?;
    Some((&stored[..end], &stored[end + 1..]))
}

fn id_of(certificate: &[u8]) -> String {
    hex::encode(&Sha256::digest(certificate)[..16])
}
