//! The table of options. To add an option, declare it here, list it in [`OPTIONS`], and add a typed field in `options`.

pub(crate) mod cluster;
pub(crate) mod foreign;
pub(crate) mod queue;
pub(crate) mod redis;
pub(crate) mod schedule;
pub(crate) mod secrets;
pub(crate) mod topic;

use std::time::Duration;

use crate::declared_option::{Alias, DeclaredOption, Kind};

const PORT_RANGE: Kind = Kind::Number {
    unit: "",
    range: 0..=65_535,
};

pub(crate) static DEV: DeclaredOption = DeclaredOption {
    name: "dev",
    in_file: false,
    variable: Some("HOLDFAST_DEV"),
    flag: Some("dev"),
    doc: "Starts a server for development: it accepts any credentials, and unsigned requests too. An access key id \
          of 12 digits selects the account; all other requests use account 000000000000. Browser requests from pages \
          of other sites are refused. Works only on a loopback address, unless `server.open` is set.",
    ..DeclaredOption::BLANK
};

pub(crate) static CONFIG: DeclaredOption = DeclaredOption {
    name: "config",
    in_file: false,
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_CONFIG"),
    flag: Some("config"),
    doc: "The configuration file, in TOML. Without this option, the server reads `./holdfast.toml` if it exists, \
          else `/etc/holdfast/holdfast.toml` if that exists, but never the latter with `--dev`. With `none`, it reads no file.",
    ..DeclaredOption::BLANK
};

pub(crate) static COMPAT: DeclaredOption = DeclaredOption {
    name: "compat",
    in_file: false,
    kind: Kind::Choice(&["localstack", "elasticmq", "tinymq", "shared-sqs"]),
    variable: Some("HOLDFAST_COMPAT"),
    flag: Some("compat"),
    doc: "Emulates another server, with its ports, variables and files. They rank below every flag, variable and \
          file of Holdfast. `localstack` and `elasticmq` need `--dev`, or `server.open` on a server without keys and \
          tokens. See [LocalStack](../migrate/localstack.md), [ElasticMQ](../migrate/elasticmq.md), \
          [TinyMQ](../migrate/tinymq.md) and [shared-sqs](../migrate/shared-sqs.md).",
    ..DeclaredOption::BLANK
};

pub(crate) static INIT_DIR: DeclaredOption = DeclaredOption {
    name: "init_dir",
    in_file: false,
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_INIT_DIR"),
    flag: Some("init-dir"),
    doc: "The directory that holds `ready.d` and the other init scripts of `--compat localstack`. The default is \
          `/etc/localstack/init`.",
    ..DeclaredOption::BLANK
};

pub(crate) static QUEUES: DeclaredOption = DeclaredOption {
    name: "queues",
    in_file: false,
    kind: Kind::Text("names of queues, separated by commas, such as \"orders,events.fifo\""),
    variable: Some("HOLDFAST_QUEUES"),
    flag: Some("queues"),
    doc: "Queues to create at startup if they do not exist, as in `orders,events.fifo`. They have the defaults of SQS and \
          belong to account 000000000000, unless a `[[queue]]` table of the file names them.",
    ..DeclaredOption::BLANK
};

pub(crate) static FAULTS: DeclaredOption = DeclaredOption {
    name: "faults",
    in_file: false,
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_FAULTS"),
    flag: Some("faults"),
    doc: "A file that injects disk and clock faults, for tests; only with `--dev`. See [faults](faults.md) for \
          its format.",
    ..DeclaredOption::BLANK
};

pub(crate) static BIND: DeclaredOption = DeclaredOption {
    name: "server.bind",
    kind: Kind::Text("an IP address, or \"localhost\" for 127.0.0.1"),
    default: Some("127.0.0.1"),
    variable: Some("HOLDFAST_BIND"),
    flag: Some("bind"),
    doc: "The address that both ports listen on. An address that other machines can reach requires `admin.token`, or \
          `server.open` with `--dev`. `0.0.0.0` stands for every IPv4 address. `::` stands for every address of both \
          families, and also works on a kernel without IPv6.",
    ..DeclaredOption::BLANK
};

pub(crate) static OPEN: DeclaredOption = DeclaredOption {
    name: "server.open",
    kind: Kind::Boolean,
    default: Some("false"),
    variable: Some("HOLDFAST_OPEN"),
    doc: "Lets a server with `--dev` listen on an address that other machines can reach, as in a container. Anyone \
          who can reach it has full access: use it only for development and tests. With the presets \
          `localstack` and `elasticmq`, it implies `--dev` and listens on all addresses.",
    ..DeclaredOption::BLANK
};

pub(crate) static PORT: DeclaredOption = DeclaredOption {
    name: "server.port",
    kind: PORT_RANGE,
    default: Some("4100"),
    variable: Some("HOLDFAST_PORT"),
    aliases: &[Alias {
        variable: "PORT",
        words: &[],
    }],
    flag: Some("port"),
    doc: "The data port, for clients of SQS, SNS and jobs. 0 picks a free port; `endpoints.json` in the data directory and the first line \
          of output show which.",
    ..DeclaredOption::BLANK
};

pub(crate) static CONTROL_PORT: DeclaredOption = DeclaredOption {
    name: "server.control_port",
    kind: PORT_RANGE,
    default: Some("4101"),
    variable: Some("HOLDFAST_CONTROL_PORT"),
    flag: Some("control-port"),
    doc: "The control port: health, metrics, admin API and console. 0 picks a free port.",
    ..DeclaredOption::BLANK
};

pub(crate) static REGION: DeclaredOption = DeclaredOption {
    name: "server.region",
    kind: Kind::Text("lower-case letters, digits and hyphens, at most 32"),
    default: Some("us-east-1"),
    variable: Some("HOLDFAST_REGION"),
    flag: Some("region"),
    doc: "The region of the server. ARNs contain it, and clients must sign their requests for it.",
    ..DeclaredOption::BLANK
};

pub(crate) static PUBLIC_URL: DeclaredOption = DeclaredOption {
    name: "server.public_url",
    kind: Kind::Text("a URL with scheme, host and optional path, such as \"https://sqs.example.org\""),
    variable: Some("HOLDFAST_PUBLIC_URL"),
    flag: Some("public-url"),
    doc: "The URL that all queue URLs start with. Without it, they start with the Host that the client sent, or with the \
          scheme and host that a proxy in `server.trusted_proxies` forwards. With a path, as in `https://example.org/mq`, the server \
          accepts requests below that path; signatures cover the path, so the proxy must not remove it. KEDA and the \
          AWS provider of Terraform do not accept queue URLs with a path.",
    ..DeclaredOption::BLANK
};

pub(crate) static OTHER_SERVICES_URL: DeclaredOption = DeclaredOption {
    name: "server.other_services_url",
    kind: Kind::Text("an http URL without a path, such as \"http://moto:5000\""),
    variable: Some("HOLDFAST_OTHER_SERVICES_URL"),
    flag: Some("other-services-url"),
    doc: "The server that gets the requests for AWS services other than SQS and SNS, such as moto. It needs \
          `--compat localstack`. Without it, such requests get 501.",
    ..DeclaredOption::BLANK
};

pub(crate) static TRUSTED_PROXIES: DeclaredOption = DeclaredOption {
    name: "server.trusted_proxies",
    kind: Kind::Text(
        "networks or IP addresses, such as \"10.1.0.0/24,192.168.0.7\"; in the file also a list",
    ),
    variable: Some("HOLDFAST_TRUSTED_PROXIES"),
    flag: Some("trusted-proxies"),
    doc: "The reverse proxies whose forwarded headers are trusted. For requests from them, the client's address, \
          scheme and host come from those headers, and count for policies, queue URLs and limits per address. The \
          headers of all other peers are ignored. See [behind a proxy](../operations/proxy.md).",
    ..DeclaredOption::BLANK
};

pub(crate) static IDLE_TIMEOUT: DeclaredOption = DeclaredOption {
    name: "server.idle_timeout",
    kind: Kind::Duration(Duration::from_secs(1)..=Duration::from_secs(86_400)),
    default: Some("120s"),
    variable: Some("HOLDFAST_IDLE_TIMEOUT"),
    doc: "How long a connection to either port stays open without a request. Behind a proxy or load balancer, make it \
          longer than the time for which that keeps idle connections.",
    ..DeclaredOption::BLANK
};

pub(crate) static STOP_DELAY: DeclaredOption = DeclaredOption {
    name: "server.stop_delay",
    kind: Kind::Duration(Duration::ZERO..=Duration::from_secs(60)),
    default: Some("0s"),
    variable: Some("HOLDFAST_STOP_DELAY"),
    doc: "How long the server stays ready and keeps serving after SIGTERM or a request to drain, whichever comes \
          first. Set it if a load balancer still sends connections to a server that is being stopped, as in \
          Kubernetes. Ctrl-C stops the server at once.",
    ..DeclaredOption::BLANK
};

pub(crate) static TLS_CERT: DeclaredOption = DeclaredOption {
    name: "server.tls_cert",
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_TLS_CERT"),
    aliases: &[Alias {
        variable: "TINYMQ_TLS_CERT",
        words: &[],
    }],
    flag: Some("tls-cert"),
    doc: "The certificate of the server with its chain, in PEM. With it and its key, both ports accept only HTTPS \
          (TLS 1.2 and 1.3). The server checks the files every few seconds and on SIGHUP, and uses new ones for new \
          connections. See [TLS](../operations/tls.md).",
    ..DeclaredOption::BLANK
};

pub(crate) static TLS_KEY: DeclaredOption = DeclaredOption {
    name: "server.tls_key",
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_TLS_KEY"),
    aliases: &[Alias {
        variable: "TINYMQ_TLS_KEY",
        words: &[],
    }],
    flag: Some("tls-key"),
    doc: "The private key of `server.tls_cert`, in PEM and not encrypted.",
    ..DeclaredOption::BLANK
};

pub(crate) static TLS_CLIENT_CA: DeclaredOption = DeclaredOption {
    name: "server.tls_client_ca",
    kind: Kind::Text("a path"),
    variable: Some("HOLDFAST_TLS_CLIENT_CA"),
    flag: Some("tls-client-ca"),
    doc: "The CA certificates for client certificates, in PEM. With this option, clients of both ports must present \
          a certificate signed by one of these CAs, and still sign each request.",
    ..DeclaredOption::BLANK
};

pub(crate) static LIMITS: DeclaredOption = DeclaredOption {
    name: "server.limits",
    kind: Kind::Choice(&["strict", "relaxed"]),
    default: Some("strict"),
    default_dev: Some("relaxed"),
    variable: Some("HOLDFAST_LIMITS"),
    flag: Some("limits"),
    doc: "Whether to enforce the cooldowns of SQS: 60 seconds before the name of a deleted queue can be used \
          again, and between two purges of a queue. `relaxed` drops them.",
    ..DeclaredOption::BLANK
};

pub(crate) static MEMORY_BYTES: DeclaredOption = DeclaredOption {
    name: "server.memory_bytes",
    kind: Kind::Bytes(1 << 26..=1 << 50),
    variable: Some("HOLDFAST_MEMORY_BYTES"),
    doc: "The memory that the server may use. On Linux, the default is that of the machine, or the limit of the container or \
          service, and the server throttles large accounts as the process comes close to it. Elsewhere it has no default and \
          only lowers other defaults. These follow it: `server.connections_max`, `server.request_bytes_in_flight_max`, \
          `server.history_bytes`, `broker.bytes_in_flight_max`, `broker.queues_max`, `broker.state_memory_max`, `jobs.memory_bytes` and \
          `store.cache_bytes`. `holdfast config show --origin` prints their values.",
    ..DeclaredOption::BLANK
};

pub(crate) static REACTORS: DeclaredOption = DeclaredOption {
    name: "server.reactors",
    kind: Kind::Number {
        unit: "of threads",
        range: 1..=256,
    },
    variable: Some("HOLDFAST_REACTORS"),
    flag: Some("reactors"),
    doc: "The number of threads that serve clients. The default is half of the processors, and at least 1. A single reactor also \
          writes the log while the disk is fast; with more, a separate thread does.",
    ..DeclaredOption::BLANK
};

pub(crate) static CONNECTIONS_MAX: DeclaredOption = DeclaredOption {
    name: "server.connections_max",
    kind: Kind::Number {
        unit: "of connections",
        range: 1..=1_000_000,
    },
    default: Some("10000"),
    variable: Some("HOLDFAST_CONNECTIONS_MAX"),
    doc: "The maximum number of open client connections. At the limit, a new connection closes others: first those \
          whose clients have shown no access key of this server, then those without a request. If all are busy, the \
          new one is closed at once. The limit of the process on open files can allow fewer connections: some files \
          are reserved for the journal. With little memory, the default is one for each 512 KiB, and at least 1,000.",
    ..DeclaredOption::BLANK
};

pub(crate) static CONNECTIONS_PER_ADDRESS_MAX: DeclaredOption = DeclaredOption {
    name: "server.connections_per_address_max",
    kind: Kind::Number {
        unit: "of connections",
        range: 0..=1_000_000,
    },
    variable: Some("HOLDFAST_CONNECTIONS_PER_ADDRESS_MAX"),
    doc: "The maximum number of open connections from one client address. An IPv6 network of 64 bits counts as one \
          address. The default is nine tenths of `server.connections_max`. 0 means no limit. A proxy in \
          `server.trusted_proxies` has no limit; each request that it forwards counts as a connection of its client.",
    ..DeclaredOption::BLANK
};

pub(crate) static PRIORITY_NETWORKS: DeclaredOption = DeclaredOption {
    name: "server.priority_networks",
    kind: Kind::Text(
        "up to 16 networks or IP addresses, such as \"10.1.0.0/24,192.168.0.7\"; in the file also a list",
    ),
    variable: Some("HOLDFAST_PRIORITY_NETWORKS"),
    doc: "Networks whose connections do not wait behind a [flood](../operations/overload.md#floods-of-connections), on \
          both ports. List the hosts of health probes, monitoring and operators, but no proxy that strangers use. This \
          grants no rights.",
    ..DeclaredOption::BLANK
};

pub(crate) static REQUESTS_PER_TENANT_MAX: DeclaredOption = DeclaredOption {
    name: "server.requests_per_tenant_max",
    kind: Kind::Number {
        unit: "of requests",
        range: 0..=1_000_000,
    },
    variable: Some("HOLDFAST_REQUESTS_PER_TENANT_MAX"),
    doc: "The maximum number of concurrent requests of one account, including waiting long polls. Further requests \
          get 403 `RequestThrottled`, and clients retry them. By default, a tenant can use at most as much of \
          `server.connections_max` as it leaves free, so at most half; with `--dev` there is no limit. 0 means no \
          limit. A tenant can also have no more open streams than this.",
    ..DeclaredOption::BLANK
};

pub(crate) static REQUEST_BYTES_IN_FLIGHT_MAX: DeclaredOption = DeclaredOption {
    name: "server.request_bytes_in_flight_max",
    kind: Kind::Bytes(1 << 21..=1 << 40),
    default: Some("256MiB"),
    variable: Some("HOLDFAST_REQUEST_BYTES_IN_FLIGHT_MAX"),
    doc: "The maximum memory for request bodies and long headers. Bytes count when they arrive, whatever length a request declares. \
          At the limit, unfinished uploads get 503 and can be retried: first those that name no access key of this \
          server, then those of whoever takes the most room. Unread responses can take as much again. With little memory, the default is 1/16 of it, \
          and at least 32 MiB.",
    ..DeclaredOption::BLANK
};

pub(crate) static HISTORY_BYTES: DeclaredOption = DeclaredOption {
    name: "server.history_bytes",
    kind: Kind::Bytes(0..=1 << 40),
    default: Some("32MiB"),
    variable: Some("HOLDFAST_HISTORY_BYTES"),
    doc: "The maximum memory for the last 24 hours of queue history, which the console shows as charts. A queue or account takes 8 KB \
          if its numbers have changed in that time, and nothing otherwise. At the limit, those that have been idle longest lose their \
          history. 0 keeps none. With little memory, the default is 1/64 of it.",
    ..DeclaredOption::BLANK
};

pub(crate) static DATA_DIR: DeclaredOption = DeclaredOption {
    name: "store.data_dir",
    kind: Kind::Text("a path"),
    default: Some("./data"),
    variable: Some("HOLDFAST_DATA_DIR"),
    flag: Some("data-dir"),
    doc: "The directory for all data of the server. The server creates it if it does not exist. Only one server can \
          use it at a time. With Redis it holds only temporary files, and an instance runs without it if the default is in use.",
    ..DeclaredOption::BLANK
};

pub(crate) static FSYNC: DeclaredOption = DeclaredOption {
    name: "store.fsync",
    kind: Kind::Choice(&["always", "off"]),
    default: Some("always"),
    variable: Some("HOLDFAST_FSYNC"),
    aliases: &[Alias {
        variable: "TINYMQ_FSYNC",
        words: &[("true", "always"), ("false", "off")],
    }],
    flag: Some("fsync"),
    doc: "Whether to acknowledge a write only after it is synced to disk. `off` answers as soon as the operating \
          system has them: this is faster, but a power cut can lose requests that were answered. Over Redis, `always` \
          needs `appendfsync always` or a replica that confirms writes, and `off` accepts any persistence.",
    ..DeclaredOption::BLANK
};

pub(crate) static SEGMENT_BYTES: DeclaredOption = DeclaredOption {
    name: "store.segment_bytes",
    kind: Kind::Bytes(1 << 20..=1 << 30),
    default: Some("32MiB"),
    variable: Some("HOLDFAST_SEGMENT_BYTES"),
    doc: "The size of a journal file. Disk space is freed one file at a time, so files shrink by up to half \
          when fewer than 40 more would fit.",
    ..DeclaredOption::BLANK
};

pub(crate) static SNAPSHOT_LOG_BYTES: DeclaredOption = DeclaredOption {
    name: "store.snapshot_log_bytes",
    kind: Kind::Bytes(1 << 16..=1 << 40),
    default: Some("64MiB"),
    variable: Some("HOLDFAST_SNAPSHOT_LOG_BYTES"),
    doc: "How much of the journal is written between two snapshots of the state, and read again at startup. \
          Snapshots are less frequent if the state is larger, and more frequent if its changes take long to apply.",
    ..DeclaredOption::BLANK
};

pub(crate) static RESERVE_BYTES: DeclaredOption = DeclaredOption {
    name: "store.reserve_bytes",
    kind: Kind::Bytes(0..=1 << 50),
    variable: Some("HOLDFAST_RESERVE_BYTES"),
    doc: "How much disk space to keep free. Below it, sends get an error that clients retry, until there is space \
          again; receives and deletes still work. The default is the smaller of 2 GiB and 15 % of the file system. \
          With 0, the disk can fill up, and then nothing can be changed any more. A journal file is at most a \
          sixteenth of this size. A part of it is allocated in advance, as the file `reserve` in the data directory.",
    ..DeclaredOption::BLANK
};

pub(crate) static CACHE_BYTES: DeclaredOption = DeclaredOption {
    name: "store.cache_bytes",
    kind: Kind::Bytes(0..=1 << 40),
    default: Some("64MiB"),
    variable: Some("HOLDFAST_CACHE_BYTES"),
    doc: "Memory for the newest message bodies of up to 16 KiB. All others are read from the disk or the page cache \
          of the operating system. With little memory, the default is 1/16 of it.",
    ..DeclaredOption::BLANK
};

pub(crate) static ENCRYPTION: DeclaredOption = DeclaredOption {
    name: "store.encryption",
    kind: Kind::Choice(&["off", "external", "seal"]),
    default: Some("seal"),
    default_dev: Some("off"),
    variable: Some("HOLDFAST_ENCRYPTION"),
    doc: "Whether message bodies are encrypted at rest. `seal` encrypts new bodies and free texts with data keys that `auth.seal_key` \
          protects; without that key, the default is `off`. `external` states that the disks are encrypted, so the server does not \
          encrypt, but lets queues report encryption. Give all nodes the same value.",
    ..DeclaredOption::BLANK
};

pub(crate) static ERASE_AFTER: DeclaredOption = DeclaredOption {
    name: "store.erase_after",
    kind: Kind::Duration(Duration::from_secs(1)..=Duration::from_hours(3_650 * 24)),
    default: Some("24h"),
    variable: Some("HOLDFAST_ERASE_AFTER"),
    doc: "The longest time for which the body of a deleted message stays in the journal. A shorter time makes the server \
          copy the remaining messages and take snapshots more often. Backups are not affected.",
    ..DeclaredOption::BLANK
};

pub(crate) static INBOX_COMMANDS_MAX: DeclaredOption = DeclaredOption {
    name: "broker.inbox_commands_max",
    kind: Kind::Number {
        unit: "of commands",
        range: 16..=1_000_000,
    },
    default: Some("16384"),
    variable: Some("HOLDFAST_INBOX_COMMANDS_MAX"),
    doc: "How many commands of one partition can wait for their commit. One account can use at most as many as it \
          leaves free, so at most half; beyond that it gets `RequestThrottled`. If all are in use, requests get 503. \
          Clients can retry both.",
    ..DeclaredOption::BLANK
};

pub(crate) static IN_FLIGHT_MAX: DeclaredOption = DeclaredOption {
    name: "broker.in_flight_max",
    kind: Kind::Number {
        unit: "of messages",
        range: 1..=100_000_000,
    },
    default: Some("120000"),
    variable: Some("HOLDFAST_IN_FLIGHT_MAX"),
    doc: "How many messages of one queue can be in flight. At the limit, a short poll of a standard queue gets \
          `OverLimit`; FIFO queues and long polls get fewer messages or none.",
    ..DeclaredOption::BLANK
};

pub(crate) static KEEP_DROPPED: DeclaredOption = DeclaredOption {
    name: "broker.keep_dropped",
    kind: Kind::Duration(Duration::ZERO..=Duration::from_hours(366 * 24)),
    default: Some("7d"),
    variable: Some("HOLDFAST_KEEP_DROPPED"),
    doc: "How long operators can return a message that has expired or could not be delivered. `0` keeps none, and deletes \
          those that are kept; choose it if a retention period is a legal deadline. The leader's value applies.",
    ..DeclaredOption::BLANK
};

pub(crate) static QUEUES_MAX: DeclaredOption = DeclaredOption {
    name: "broker.queues_max",
    kind: Kind::Number {
        unit: "of queues and topics",
        range: 1..=1_000_000_000,
    },
    default: Some("100000"),
    variable: Some("HOLDFAST_QUEUES_MAX"),
    doc: "How many queues and topics all accounts can have together. One account can have at most as many as it leaves \
          free, so at most half; beyond that, a new queue gets `OverLimit`. Snapshots, peeks, metrics and operator \
          commands go through all queues, so with hundreds of thousands they delay requests. With little memory, the \
          default is one for each 32 KiB.",
    ..DeclaredOption::BLANK
};

pub(crate) static DEDUPLICATION_IDS_MAX: DeclaredOption = DeclaredOption {
    name: "broker.deduplication_ids_max",
    kind: Kind::Number {
        unit: "of ids",
        range: 1..=1_000_000_000,
    },
    default: Some("8000000"),
    variable: Some("HOLDFAST_DEDUPLICATION_IDS_MAX"),
    doc: "How many deduplication ids of FIFO queues are kept in memory, 64 bytes each; a receive with a \
          `ReceiveRequestAttemptId` counts as eight. All are kept for their full five minutes. One account can use \
          at most as many as it leaves free, so at most half; beyond that, its sends with an id get \
          `RequestThrottled` and can be retried.",
    ..DeclaredOption::BLANK
};

pub(crate) static STATE_MEMORY_MAX: DeclaredOption = DeclaredOption {
    name: "broker.state_memory_max",
    kind: Kind::Bytes(1 << 20..=1 << 50),
    variable: Some("HOLDFAST_STATE_MEMORY_MAX"),
    doc: "The maximum memory for queues and messages. Message bodies are on the disk and do not count; a waiting message \
          counts as 256 bytes and takes less than half of that. One account can use at most as much as it leaves free, so at \
          most half; beyond that, its sends and new queues get `RequestThrottled`. The default is three quarters of \
          `server.memory_bytes`. With that default, accounts usually reach another limit first: they \
          [leave room for a second copy](../internals/resources.md#memory) of the state.",
    ..DeclaredOption::BLANK
};

pub(crate) static JOBS_MEMORY_BYTES: DeclaredOption = DeclaredOption {
    name: "jobs.memory_bytes",
    kind: Kind::Bytes(1 << 20..=1 << 50),
    default: Some("512MiB"),
    variable: Some("HOLDFAST_JOBS_MEMORY_BYTES"),
    doc: "The memory for background jobs, about 150 bytes each. A job is remembered for 14 days after its end, and as long as that, \
          a second submission does not run it again. When this memory is short, the jobs that ended first are forgotten early, \
          but none within an hour of its end. At twice this size, new jobs get 503; on a shared server, only those of the \
          largest accounts do. With little memory, the default is 1/16 of it.",
    ..DeclaredOption::BLANK
};

pub(crate) static BYTES_IN_FLIGHT_MAX: DeclaredOption = DeclaredOption {
    name: "broker.bytes_in_flight_max",
    kind: Kind::Bytes(1 << 21..=1 << 40),
    default: Some("256MiB"),
    variable: Some("HOLDFAST_BYTES_IN_FLIGHT_MAX"),
    doc: "The maximum memory for message bodies in transit: incoming ones until they are durable, outgoing ones \
          until the client has them. Beyond it, sends and receives get 503 and can be retried; messages that such a \
          receive took return to their queue. With little memory, the default is 1/16 of it, and at least 32 MiB.",
    ..DeclaredOption::BLANK
};

pub(crate) static TENANT_BYTES_IN_FLIGHT_MAX: DeclaredOption = DeclaredOption {
    name: "broker.tenant_bytes_in_flight_max",
    kind: Kind::Bytes(1 << 21..=1 << 40),
    default: Some("128MiB"),
    variable: Some("HOLDFAST_TENANT_BYTES_IN_FLIGHT_MAX"),
    doc: "How much of `broker.bytes_in_flight_max` one tenant can use, but never more than it leaves free. Beyond \
          that, its sends and receives get `RequestThrottled` and can be retried.",
    ..DeclaredOption::BLANK
};

pub(crate) static BACKUP_EXPECT_EVERY: DeclaredOption = DeclaredOption {
    name: "backup.expect_every",
    kind: Kind::Duration(Duration::from_secs(1)..=Duration::from_hours(366 * 24)),
    variable: Some("HOLDFAST_BACKUP_EXPECT_EVERY"),
    doc: "The longest expected time between two successful [backups](../operations/backup.md), such as `25h` for a daily \
          one. After that, the server reports a finding and an alert fires. The server takes no backups itself.",
    ..DeclaredOption::BLANK
};

pub(crate) static TOPICS_SIGN: DeclaredOption = DeclaredOption {
    name: "topics.sign",
    kind: Kind::Choice(&["webhooks", "all"]),
    default: Some("webhooks"),
    default_dev: Some("all"),
    variable: Some("HOLDFAST_TOPICS_SIGN"),
    doc: "Which SNS envelopes are signed. With `webhooks`, a message that goes only to queues has an empty `Signature`. \
          A signature takes about a millisecond of CPU for each published message.",
    ..DeclaredOption::BLANK
};

pub(crate) static SIGNING_CERT_BASE_URL: DeclaredOption = DeclaredOption {
    name: "topics.signing_cert_base_url",
    kind: Kind::Text(
        "a URL with scheme, host and optional path, such as \"https://sns.us-east-1.amazonaws.com\", or \"none\"",
    ),
    variable: Some("HOLDFAST_TOPICS_SIGNING_CERT_BASE_URL"),
    doc: "What `SigningCertURL` in SNS envelopes starts with, in place of the server's URL; `none` leaves the field out. \
          It is for libraries that refuse other hosts than Amazon's, such as `Message.ParseMessage` of the AWS SDK for \
          .NET. A receiver can check signatures only if the URL leads to this server.",
    ..DeclaredOption::BLANK
};

pub(crate) static WEBHOOK_ALLOW: DeclaredOption = DeclaredOption {
    name: "topics.webhook_allow",
    kind: Kind::Text(
        "networks or IP addresses, such as \"10.1.0.0/16,192.168.0.7\"; in the file also a list",
    ),
    variable: Some("HOLDFAST_TOPICS_WEBHOOK_ALLOW"),
    doc: "Networks that [webhooks](../guides/webhooks.md) may reach although they are not public. Every account can then \
          send requests to every port in them. `--dev` allows loopback and private addresses without this option.",
    ..DeclaredOption::BLANK
};

pub(crate) fn lists_networks(option: &DeclaredOption) -> bool {
    [&WEBHOOK_ALLOW, &PRIORITY_NETWORKS, &TRUSTED_PROXIES].contains(&option)
}

pub(crate) static LOG_LEVEL: DeclaredOption = DeclaredOption {
    name: "log.level",
    kind: Kind::Text(
        "\"error\", \"warn\", \"info\", \"debug\", \"trace\" or \"off\", also per component: \"info,broker=debug\"",
    ),
    default: Some("info"),
    variable: Some("HOLDFAST_LOG"),
    flag: Some("log"),
    doc: "The log level. Message bodies and secrets are never logged.",
    ..DeclaredOption::BLANK
};

pub(crate) static LOG_FORMAT: DeclaredOption = DeclaredOption {
    name: "log.format",
    kind: Kind::Choice(&["text", "json"]),
    default: Some("text"),
    variable: Some("HOLDFAST_LOG_FORMAT"),
    flag: Some("log-format"),
    doc: "The format of the log on standard error: plain text, or one JSON object per line.",
    ..DeclaredOption::BLANK
};

pub(crate) static TRACES_COLLECTOR: DeclaredOption = DeclaredOption {
    name: "traces.collector",
    kind: Kind::Text("an http:// URL"),
    variable: Some("HOLDFAST_TRACES_COLLECTOR"),
    doc: "The URL of an OpenTelemetry collector that accepts OTLP over HTTP, such as `http://127.0.0.1:4318`. The \
          server sends it a span for every request to the data port: [monitoring](../operations/monitoring.md). Only \
          in binaries built with `--features otel`. If the option is not set, the server follows \
          `OTEL_EXPORTER_OTLP_ENDPOINT` and [OpenTelemetry's other \
          variables](deployment-rules.md#opentelemetry-variables).",
    ..DeclaredOption::BLANK
};

/// Every option.
pub static OPTIONS: &[&DeclaredOption] = &[
    &DEV,
    &CONFIG,
    &QUEUES,
    &COMPAT,
    &INIT_DIR,
    &FAULTS,
    &BIND,
    &OPEN,
    &PORT,
    &CONTROL_PORT,
    &REGION,
    &PUBLIC_URL,
    &OTHER_SERVICES_URL,
    &TRUSTED_PROXIES,
    &IDLE_TIMEOUT,
    &STOP_DELAY,
    &TLS_CERT,
    &TLS_KEY,
    &TLS_CLIENT_CA,
    &LIMITS,
    &MEMORY_BYTES,
    &REACTORS,
    &CONNECTIONS_MAX,
    &CONNECTIONS_PER_ADDRESS_MAX,
    &PRIORITY_NETWORKS,
    &REQUESTS_PER_TENANT_MAX,
    &REQUEST_BYTES_IN_FLIGHT_MAX,
    &HISTORY_BYTES,
    &redis::STORE,
    &DATA_DIR,
    &FSYNC,
    &SEGMENT_BYTES,
    &SNAPSHOT_LOG_BYTES,
    &RESERVE_BYTES,
    &CACHE_BYTES,
    &ENCRYPTION,
    &ERASE_AFTER,
    &BACKUP_EXPECT_EVERY,
    &INBOX_COMMANDS_MAX,
    &IN_FLIGHT_MAX,
    &KEEP_DROPPED,
    &QUEUES_MAX,
    &DEDUPLICATION_IDS_MAX,
    &STATE_MEMORY_MAX,
    &JOBS_MEMORY_BYTES,
    &BYTES_IN_FLIGHT_MAX,
    &TENANT_BYTES_IN_FLIGHT_MAX,
    &TOPICS_SIGN,
    &SIGNING_CERT_BASE_URL,
    &WEBHOOK_ALLOW,
    &cluster::NAME,
    &cluster::LISTEN,
    &cluster::ADVERTISE,
    &cluster::SEEDS,
    &cluster::SECRET,
    &cluster::SECRET_PREVIOUS,
    &cluster::ALLOW_INSECURE,
    &cluster::TLS_CA,
    &cluster::TLS_CERT,
    &cluster::TLS_KEY,
    &cluster::ELECTION_SILENCE,
    &cluster::REPLICATE_TIMEOUT,
    &cluster::PREFERRED_LEADER,
    &redis::URL,
    &redis::PASSWORD,
    &redis::SENTINEL_USER,
    &redis::SENTINEL_PASSWORD,
    &redis::TLS_CA,
    &redis::TLS_CERT,
    &redis::TLS_KEY,
    &redis::TLS_SERVER_NAME,
    &redis::MAXMEMORY_BYTES,
    &redis::PREFIX,
    &redis::REPLICAS,
    &redis::STANDBYS,
    &redis::READY,
    &redis::LEADER_ELECTION,
    &redis::LEADER_TTL,
    &redis::LEADER_INTERVAL,
    &redis::SPILL_BYTES_MAX,
    &redis::TIMEOUT,
    &redis::ACCEPT_STORED_SECRET,
    &secrets::ADMIN_TOKEN,
    &secrets::ADMIN_TOKEN_PREVIOUS,
    &secrets::VIEWER_TOKEN,
    &secrets::API_KEY,
    &secrets::API_KEY_PREVIOUS,
    &secrets::SEAL_KEY,
    &secrets::SEAL_KEY_PREVIOUS,
    &LOG_LEVEL,
    &LOG_FORMAT,
    &TRACES_COLLECTOR,
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_name_is_taken_twice_and_every_option_can_be_set() {
        let mut names = BTreeSet::new();
        let mut variables = BTreeSet::new();
        let mut flags = BTreeSet::new();
        for option in OPTIONS {
            assert!(names.insert(option.name), "{}", option.name);
            let aliases = option.aliases.iter().map(|alias| alias.variable);
            for variable in option.variable.into_iter().chain(aliases) {
                // TinyMQ has one key for clients and operators.
                let is_shared = (option.name, variable) == (secrets::API_KEY.name, "TINYMQ_API_KEY");
                assert!(is_shared || variables.insert(variable), "{variable}");
            }
            assert!(
                option.flag.is_none_or(|flag| flags.insert(flag)),
                "{}",
                option.name
            );
            assert_eq!(
                option.in_file,
                option.name.split('.').count() == 2,
                "{}",
                option.name
            );
            assert!(option.in_file || option.flag.is_some(), "{}", option.name);
            assert!(
                option.doc.ends_with('.') && option.summary().ends_with('.'),
                "{}",
                option.name
            );
            let is_ours = |variable: &str| variable.starts_with("HOLDFAST_");
            assert!(option.variable.is_none_or(is_ours), "{}", option.name);
            for alias in option.aliases {
                assert!(
                    option.variable.is_some() && !is_ours(alias.variable),
                    "{}",
                    option.name
                );
            }
        }
        // What is an option is answered as one.
        for (variable, _) in foreign::FOREIGN {
            assert!(variables.insert(variable), "{variable}");
        }
    }
}
