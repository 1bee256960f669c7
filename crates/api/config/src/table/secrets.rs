//! The secrets of `[admin]` and `[auth]`, and the `_previous` options for use during a rotation.

use crate::declared_option::{Alias, DeclaredOption, Kind};

pub(crate) static ADMIN_TOKEN: DeclaredOption = DeclaredOption {
    name: "admin.token",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_ADMIN_TOKEN"),
    aliases: &[
        Alias {
            variable: "SHARED_SQS_ADMIN_TOKEN",
            words: &[],
        },
        Alias {
            variable: "TINYMQ_API_KEY",
            words: &[],
        },
    ],
    doc: "The token that operators send as `Authorization: Bearer`, for example to drain the server or change its \
          cluster. It also opens the console. Without it, only personal tokens work. `--dev` needs no token.",
    ..DeclaredOption::BLANK
};

pub(crate) static VIEWER_TOKEN: DeclaredOption = DeclaredOption {
    name: "admin.viewer_token",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_VIEWER_TOKEN"),
    doc: "A token with the role `viewer` for all accounts, which cannot read bodies. Give it to Prometheus: unlike a personal \
          token, it also works while a node is starting or has no leader. See [monitoring](../operations/monitoring.md).",
    ..DeclaredOption::BLANK
};

pub(crate) static API_KEY: DeclaredOption = DeclaredOption {
    name: "auth.api_key",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_API_KEY"),
    aliases: &[Alias {
        variable: "TINYMQ_API_KEY",
        words: &[],
    }],
    doc: "The token that clients of the REST calls can send as `Authorization: Bearer`. It gives full access to account \
          000000000000, and is accepted over TLS, from this machine, or behind an https `server.public_url`. \
          TINYMQ_API_KEY sets both this and `admin.token`.",
    ..DeclaredOption::BLANK
};

pub(crate) static SEAL_KEY: DeclaredOption = DeclaredOption {
    name: "auth.seal_key",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_SEAL_KEY"),
    doc: "The key that encrypts stored secrets, such as those of access keys and the data keys of `store.encryption`: any \
          long text, the same on all nodes. A new store needs it, except under `--dev` and with the settings of \
          TinyMQ or shared-sqs. A store without it keeps secrets and bodies unencrypted.",
    ..DeclaredOption::BLANK
};

pub(crate) static ADMIN_TOKEN_PREVIOUS: DeclaredOption = DeclaredOption {
    name: "admin.token_previous",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_ADMIN_TOKEN_PREVIOUS"),
    doc: "The old `admin.token`, which is still accepted while its users change to the new one. See \
          [secrets](../operations/secrets.md#the-admin-token).",
    ..DeclaredOption::BLANK
};

pub(crate) static API_KEY_PREVIOUS: DeclaredOption = DeclaredOption {
    name: "auth.api_key_previous",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_API_KEY_PREVIOUS"),
    doc: "The old `auth.api_key`, which is still accepted while clients change to the new one.",
    ..DeclaredOption::BLANK
};

pub(crate) static SEAL_KEY_PREVIOUS: DeclaredOption = DeclaredOption {
    name: "auth.seal_key_previous",
    kind: Kind::Secret,
    variable: Some("HOLDFAST_SEAL_KEY_PREVIOUS"),
    doc: "The old `auth.seal_key` while it is being replaced. The node decrypts with both keys, and encrypts with this one \
          until `holdfast seal rotate` has run. See [secrets](../operations/secrets.md#the-seal-key).",
    ..DeclaredOption::BLANK
};
