//! Work on a whole state, apart from the commit turn: export, import, restore, inspection and repair.

pub(crate) mod convert;
pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod inspect;
pub(crate) mod repair;
pub(crate) mod restore;
mod rewrite;
pub(crate) mod salvage;
