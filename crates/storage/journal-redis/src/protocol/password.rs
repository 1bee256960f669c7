//! A password for Redis or Sentinel, which may be replaced while the instance runs.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use zeroize::Zeroizing;

type PasswordReader = dyn Fn() -> Option<Zeroizing<String>> + Send + Sync;

/// A password that is reread for each login. The `Debug` output is redacted.
#[derive(Clone)]
pub struct Password {
    last: Arc<Mutex<Zeroizing<String>>>,
    reread: Arc<PasswordReader>,
}

impl Password {
    /// Creates a password with an initial value. `reread` is called for each login, and the last value is reused if
    /// `reread` returns `None`.
    pub fn new(
        first: Zeroizing<String>,
        reread: impl Fn() -> Option<Zeroizing<String>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            last: Arc::new(Mutex::new(first)),
            reread: Arc::new(reread),
        }
    }

    pub(crate) fn current(&self) -> Zeroizing<String> {
        let new = (self.reread)();
        let mut last = self.last.lock();
        if let Some(new) = new {
            *last = new;
        }
        last.clone()
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(redacted)")
    }
}
