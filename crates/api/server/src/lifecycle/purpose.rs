//! The empty files `production` and `development`, which record the kind of server that last used a data directory.
//!
//! A development server lets any caller delete all queues, so it must not open production's directory because it has
//! inherited `HOLDFAST_DATA_DIR`.

use std::io;

use config::{Options, Origin};
use journal::{Disk, OsDisk};
use tracing::warn;

use crate::node::ServeError;

const PRODUCTION: &str = "production";
const DEVELOPMENT: &str = "development";

/// Rejects `--dev` on a directory that is production's, or that may be.
pub(super) fn check(options: &Options, disk: &dyn Disk) -> Result<(), ServeError> {
    if !options.auth.dev {
        return Ok(());
    }

    let names = disk.list()?;
    let has = |file: &str| names.iter().any(|name| name == file);
    let directory = disk.describe("");
    let development = disk.describe(DEVELOPMENT);

    if has(PRODUCTION) {
        return Err(ServeError::IsProduction {
            directory,
            verdict: "is",
            release: format!("mv '{}' '{development}'", disk.describe(PRODUCTION)),
        });
    }

    // Earlier versions and restores leave neither file.
    let is_unmarked = !has(DEVELOPMENT) && names.iter().any(|name| journal::is_segment(name));
    if is_unmarked && has_production_settings(options) {
        return Err(ServeError::IsProduction {
            directory,
            verdict: "may be",
            release: format!("touch '{development}'"),
        });
    }
    Ok(())
}

/// Returns whether the data directory was inherited together with a secret that only production needs.
fn has_production_settings(options: &Options) -> bool {
    let is_inherited = options.origins().any(|setting| {
        setting.option.name == "store.data_dir"
            && matches!(setting.origin, Origin::Environment(_) | Origin::File { .. })
    });
    let has_secret =
        options.admin.token.is_some() || options.auth.seal_key.is_some() || !options.auth.keys.is_empty();
    is_inherited && has_secret
}

/// Records the kind of this server in the data directory, once the journal is open. Over Redis, the log has the record.
///
/// A failure does not stop the server, which must also start on a full disk.
pub(super) fn record(options: &Options) {
    if options.redis.is_some() {
        return;
    }

    let (own, other) = if options.auth.dev {
        (DEVELOPMENT, PRODUCTION)
    } else {
        (PRODUCTION, DEVELOPMENT)
    };

    let write = || -> io::Result<()> {
        let disk = OsDisk::open(&options.store.data_dir)?;
        let names = disk.list()?;
        if names.iter().any(|name| name == own) {
            return Ok(());
        }

        if names.iter().any(|name| name == other) {
            disk.rename(other, own)?;
        } else {
            disk.create(own)?;
        }
        disk.sync_dir()
    };
    if let Err(error) = write() {
        warn!(%error, file = own, "cannot record the purpose of the data directory");
    }
}
