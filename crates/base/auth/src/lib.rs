//! Authentication and authorisation: SigV4 verification, access keys, roles and resource policies.
//!
//! [`Verifier`] checks a [`SignedRequest`] and returns the [`Principal`] that signed the request. Verification uses the
//! raw bytes, before the body is decoded. A [`Scope`] restricts a key or a [`Role`], and a [`Policy`] returns a
//! [`Decision`] for a request to a queue or topic.
//!
//! This crate does not read the clock (the time is an argument), does not enforce policy decisions, and does not know
//! wire error codes: the API layer maps each [`AuthError`] to a code.
//!
//! Start reading at [`Verifier::verify`]. Then `presented_signature` finds the signature in the header or the query,
//! `canonical` builds the signed text, `signing_key` caches the derived keys, and `session` recognises the temporary
//! credentials of roles.

#![forbid(unsafe_code)]

mod canonical;
mod claimed_region;
mod condition;
mod directory;
mod error;
mod headers;
mod issuer;
mod pattern;
mod pieces;
mod policy;
mod presented_signature;
mod rate;
mod requester;
mod role;
mod scope;
mod secret;
mod session;
mod sign_date;
mod signing_key;
mod verifier;

#[cfg(test)]
mod published_vectors;

pub use claimed_region::ClaimedRegion;
pub use condition::{ConditionContext, UNKNOWN_ADDRESS, root_of};
pub use directory::{AccountRules, ManagedKey};
pub use error::{AuthError, SessionFault};
pub use headers::{Header, Headers};
pub use issuer::{ClientSettings, IssuerSettings, is_private_url};
pub use policy::{Decision, PROTECTION_SID, Policy, PolicyError};
pub use presented_signature::BEARER_KEY_ID;
pub use requester::Requester;
pub use role::{
    AssumedRole, Role, SESSION_SECONDS, check_subject_pattern, is_role_name, is_session_name, role_arn,
    role_in_arn,
};
pub use scope::{Scope, ScopeError};
pub use secret::{Key, Secret};
pub use session::{SessionCredentials, SessionKey, SessionKeys};
pub use verifier::{Mode, Principal, SignedRequest, Verifier, claimed_service};
