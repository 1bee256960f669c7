//! What valid values become.

use std::path::Path;

use config::{Fsync, Limits, LogFormat, Options, SigningCertUrl};

use crate::process::{KEY, Process};

#[test]
fn defaults_are_valid_and_as_documented() {
    let options = Process::default().load().unwrap();
    assert_eq!(options.server.bind.to_string(), "127.0.0.1");
    assert_eq!((options.server.port, options.server.control_port), (4100, 4101));
    assert_eq!(options.server.region.as_str(), "us-east-1");
    assert_eq!(options.server.public_url, None);
    assert_eq!(options.server.limits, Limits::Strict);
    assert!(options.server.tls.is_none());
    assert_eq!(options.server.connections_max, 10_000);
    assert_eq!(options.server.connections_per_address_max, Some(9_000));
    let requests = |options: &Options| {
        (
            options.server.requests_per_tenant_max,
            options.server.requests_max,
        )
    };
    assert_eq!(requests(&options), (None, Some(10_000)));
    assert_eq!(requests(&Process::default().dev().load().unwrap()), (None, None));
    assert_eq!(options.server.request_bytes_in_flight_max, 256 << 20);
    assert_eq!(options.store.data_dir, Path::new("./data"));
    assert_eq!(options.store.fsync, Fsync::Always);
    assert_eq!(options.store.segment_bytes, 32 << 20);
    assert_eq!(options.store.snapshot_log_bytes, 64 << 20);
    assert_eq!(options.store.reserve_bytes, None);
    assert_eq!(options.store.cache_bytes, 64 << 20);
    assert_eq!(options.server.history_bytes, 32 << 20);
    assert_eq!(options.broker.inbox_commands_max, 16_384);
    assert_eq!(
        (options.log.level.as_str(), options.log.format),
        ("info", LogFormat::Text)
    );
    assert!(!options.auth.dev && options.auth.keys.is_empty());
    assert_eq!(options.warnings.len(), 1);
    assert!(
        options.warnings[0].contains("every request will be refused"),
        "{:?}",
        options.warnings
    );
    assert_eq!(options.origins().count(), config::OPTIONS.len());
}

#[test]
fn every_option_of_the_file_is_read() {
    let text = "
        [server]
        bind = '::1'
        open = true
        port = 0
        control_port = 0
        region = 'eu-west-1'
        public_url = 'https://sqs.example.org:8443/'
        trusted_proxies = ['10.3.0.0/16']
        idle_timeout = '10m'
        stop_delay = '5s'
        limits = 'relaxed'
        tls_cert = '/tls/cert.pem'
        tls_key = '/tls/key.pem'
        tls_client_ca = '/tls/ca.pem'
        reactors = 3
        connections_max = 1_000
        connections_per_address_max = 0
        priority_networks = ['10.2.0.7']
        requests_per_tenant_max = 7
        memory_bytes = '1GiB'
        request_bytes_in_flight_max = '1GiB'
        history_bytes = '1MiB'
        [store]
        data_dir = '/var/lib/holdfast'
        fsync = 'off'
        segment_bytes = 1048576
        snapshot_log_bytes = '1MiB'
        reserve_bytes = '1GiB'
        cache_bytes = 0
        encryption = 'seal'
        erase_after = '2h'
        [backup]
        expect_every = '25h'
        [broker]
        inbox_commands_max = 16
        in_flight_max = 5
        keep_dropped = 0
        queues_max = 9
        deduplication_ids_max = 7
        state_memory_max = '1GiB'
        bytes_in_flight_max = '1GiB'
        tenant_bytes_in_flight_max = '1GiB'
        [jobs]
        memory_bytes = '1GiB'
        [admin]
        token = 'open sesame'
        token_previous = 'open barley'
        viewer_token = 'open wheat'
        [auth]
        api_key_previous = 'an old token'
        seal_key_previous = 'an old text'
        api_key = 'a token'
        seal_key = 'a long text'
        [log]
        level = 'warn, broker=debug,journal::segment=trace'
        format = 'json'
        [topics]
        sign = 'webhooks'
        signing_cert_base_url = 'none'
        webhook_allow = ['10.1.0.0/16', '::1']
        [traces]
        collector = 'http://c:4318/'
    ";
    let options = Process::default().config(text).dev().load().unwrap();
    assert_eq!(options.server.bind.to_string(), "::1");
    assert_eq!((options.server.port, options.server.control_port), (0, 0));
    assert_eq!(options.server.region.as_str(), "eu-west-1");
    assert_eq!(
        options.server.public_url.as_deref(),
        Some("https://sqs.example.org:8443")
    );
    assert_eq!(options.server.limits, Limits::Relaxed);
    let tls = options.server.tls.as_ref().unwrap();
    assert_eq!(
        (tls.cert.as_path(), tls.key.as_path(), tls.client_ca.as_deref()),
        (
            Path::new("/tls/cert.pem"),
            Path::new("/tls/key.pem"),
            Some(Path::new("/tls/ca.pem"))
        )
    );
    assert_eq!(options.server.connections_max, 1000);
    assert_eq!(options.server.connections_per_address_max, None);
    assert_eq!(options.server.requests_per_tenant_max, Some(7));
    assert_eq!(options.server.requests_max, None);
    assert_eq!(options.server.request_bytes_in_flight_max, 1 << 30);
    assert_eq!(options.server.history_bytes, 1 << 20);
    assert_eq!(options.server.reactors, Some(3));
    assert_eq!(options.store.data_dir, Path::new("/var/lib/holdfast"));
    assert_eq!(options.store.fsync, Fsync::Off);
    assert_eq!(options.store.segment_bytes, 1 << 20);
    assert_eq!(options.store.snapshot_log_bytes, 1 << 20);
    assert_eq!(options.store.reserve_bytes, Some(1 << 30));
    assert_eq!(options.store.cache_bytes, 0);
    assert_eq!(options.store.encryption, config::Encryption::Seal);
    assert_eq!(options.store.erase_after.as_secs(), 7_200);
    assert_eq!(options.backup.expect_every.unwrap().as_secs(), 90_000);
    assert_eq!(options.broker.inbox_commands_max, 16);
    assert_eq!(options.broker.in_flight_max, 5);
    assert_eq!(options.broker.keep_dropped.as_secs(), 0);
    assert_eq!(options.broker.queues_max, 9);
    assert_eq!(options.broker.deduplication_ids_max, 7);
    assert_eq!(options.broker.state_memory_max, 1 << 30);
    assert_eq!(options.broker.jobs_memory_bytes, 1 << 30);
    assert_eq!(options.broker.bytes_in_flight_max, 1 << 30);
    assert_eq!(options.broker.tenant_bytes_in_flight_max, 1 << 30);
    assert_eq!(options.log.level, "warn,broker=debug,journal::segment=trace");
    assert_eq!(options.log.format, LogFormat::Json);
    assert!(!options.delivery.signs_all);
    assert_eq!(
        format!("{:?}", options.delivery.webhook_allow),
        "[10.1.0.0/16, ::1/128]"
    );
    assert_eq!(format!("{:?}", options.server.priority_networks), "[10.2.0.7/32]");
    assert_eq!(options.traces.url.as_deref(), Some("http://c:4318/v1/traces"));
    assert!(options.auth.dev);
    assert!(
        options.warnings.concat().contains("power cut"),
        "{:?}",
        options.warnings
    );
    // Those of a cluster and of Redis exclude each other: they have tests of their own.
    let in_file = config::OPTIONS
        .iter()
        .filter(|option| option.in_file && !option.name.starts_with("cluster."))
        .filter(|option| !option.name.starts_with("redis.") && option.name != "store.kind")
        // It needs a preset, and has tests of its own.
        .filter(|option| option.name != "server.other_services_url")
        .count();
    let from_file = options
        .origins()
        .filter(|setting| setting.origin.to_string().starts_with("h.toml"));
    assert_eq!(
        from_file.count(),
        in_file,
        "an option of the table is not in this test"
    );
}

#[test]
fn every_variable_and_flag_is_read() {
    for option in config::OPTIONS
        .iter()
        .filter(|option| option.name != "config" && option.name != "dev")
        // A secret is not among the origins, and has a test of its own.
        .filter(|option| !option.name.starts_with("cluster.") && !matches!(option.kind, config::Kind::Secret))
        // So has a part of a pair.
        .filter(|option| !option.name.starts_with("server.tls_"))
        // It needs a preset, and has tests of its own.
        .filter(|option| option.name != "server.other_services_url")
    {
        let text = match option.name {
            "compat" => "tinymq",
            "server.bind" => "127.0.0.2",
            "server.region" => "eu-west-1",
            "server.public_url" | "topics.signing_cert_base_url" => "http://h",
            "server.limits" => "relaxed",
            "store.kind" => "wal",
            "redis.ready" => "owner",
            "leader_election" => "true",
            "store.data_dir" => "/d",
            "store.fsync" => "off",
            "store.encryption" => "external",
            "store.segment_bytes"
            | "store.snapshot_log_bytes"
            | "store.reserve_bytes"
            | "store.cache_bytes"
            | "server.history_bytes"
            | "broker.state_memory_max"
            | "jobs.memory_bytes"
            | "broker.bytes_in_flight_max"
            | "broker.tenant_bytes_in_flight_max"
            | "server.request_bytes_in_flight_max" => "4MiB",
            "server.memory_bytes" => "4GiB",
            "server.stop_delay" => "7s",
            "log.level" => "trace",
            "log.format" => "json",
            "topics.sign" => "all",
            "server.priority_networks" | "server.trusted_proxies" | "topics.webhook_allow" => "10.1.0.0/16",
            "traces.collector" => "http://c:4318",
            _ => "77",
        };
        let variable = Process::default().variable(option.variable.unwrap(), text);
        let flag = option.flag.map(|flag| Process::default().flag(flag, text));
        for process in [variable].into_iter().chain(flag) {
            // Faults are for development alone.
            let process = if option.name == "faults" {
                process.dev()
            } else {
                process
            };
            let options = process.load().unwrap();
            let changed: Vec<&str> = options
                .origins()
                .filter(|setting| setting.text == text && setting.origin.to_string() != "the default")
                .map(|setting| setting.option.name)
                .collect();
            assert_eq!(changed, [option.name]);
        }
    }
}

#[test]
fn proxies_and_the_url_of_the_signing_certificate_are_read() {
    let options = Process::default().load().unwrap();
    assert_eq!(options.server.trusted_proxies, []);
    assert_eq!(options.server.idle_timeout.as_secs(), 120);
    assert_eq!(options.delivery.signing_cert_url, SigningCertUrl::Server);
    for (text, expected) in [
        ("None", SigningCertUrl::Omitted),
        ("https://h/", SigningCertUrl::Base("https://h".to_owned())),
    ] {
        let process = Process::default().flag("trusted-proxies", "10.3.0.0/16 ::1, 10.4.0.1");
        let options = process
            .variable("HOLDFAST_TOPICS_SIGNING_CERT_BASE_URL", text)
            .load()
            .unwrap();
        assert_eq!(options.delivery.signing_cert_url, expected);
        assert_eq!(
            format!("{:?}", options.server.trusted_proxies),
            "[10.3.0.0/16, ::1/128, 10.4.0.1/32]"
        );
    }
}

#[test]
fn an_option_that_needs_a_secret_names_it() {
    for (variable, value, needed) in [
        ("HOLDFAST_SEAL_KEY_PREVIOUS", "hunter2", "auth.seal_key is not"),
        ("HOLDFAST_ADMIN_TOKEN_PREVIOUS", "hunter2", "admin.token is not"),
        ("HOLDFAST_API_KEY_PREVIOUS", "hunter2", "auth.api_key is not"),
        ("HOLDFAST_ENCRYPTION", "seal", "auth.seal_key is not"),
        (
            "HOLDFAST_REDIS_ACCEPT_STORED_SECRET",
            "true",
            "set cluster.secret",
        ),
    ] {
        let process = Process::default().flag("redis", "redis://localhost");
        let error = process.variable(variable, value).load().unwrap_err().to_string();
        assert!(error.contains(needed) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_public_url_may_have_a_path() {
    for (text, expected) in [
        ("http://h", "http://h"),
        ("http://h:80/", "http://h:80"),
        ("https://example.org/mq", "https://example.org/mq"),
        ("https://example.org/a/b/", "https://example.org/a/b"),
    ] {
        let options = Process::default().flag("public-url", text).load().unwrap();
        assert_eq!(options.server.public_url.as_deref(), Some(expected), "{text}");
    }
}

#[test]
fn keys_come_from_the_file_and_their_secrets_from_where_it_says() {
    let text = format!(
        "{KEY}
        [[key]]
        account = '000000000000'
        access_key_id = 'from-file'
        secret_access_key = 'file:/run/secret'
        [[key]]
        account = '000000000000'
        access_key_id = 'from_env'
        secret_access_key = 'env:SECRET'"
    );
    let process = Process::default()
        .config(&text)
        .file("/run/secret", "s3cret\r\n")
        .variable("SECRET", "s3cret");
    let options = process.load().unwrap();
    let keys: Vec<(String, &str)> = options
        .auth
        .keys
        .iter()
        .map(|key| (key.tenant.to_string(), key.access_key_id.as_str()))
        .collect();
    assert_eq!(
        keys,
        [
            ("123456789012".to_owned(), "AKIDEXAMPLE"),
            ("000000000000".to_owned(), "from-file"),
            ("000000000000".to_owned(), "from_env"),
        ]
    );
    assert!(options.warnings.is_empty(), "{:?}", options.warnings);
    let printed = format!("{options:?}");
    assert!(
        !printed.contains("s3cret") && !printed.contains("hunter2"),
        "{printed}"
    );
}

#[test]
fn too_little_memory_is_pointed_out_except_under_dev() {
    let with = |memory| Process::default().variable("HOLDFAST_MEMORY_BYTES", memory);
    let is_warned = |process: Process| {
        process
            .load()
            .unwrap()
            .warnings
            .concat()
            .contains("at least 512 MiB")
    };
    let processes = [with("511MiB"), with("512MiB"), with("64MiB").dev()];
    assert_eq!(processes.map(is_warned), [true, false, false]);
}

#[test]
fn keys_under_dev_are_pointed_out() {
    let options = Process::default().config(KEY).dev().load().unwrap();
    assert!(
        options.warnings[0].contains("are not checked"),
        "{:?}",
        options.warnings
    );
}

#[test]
fn the_token_of_operators_has_two_names_and_is_never_shown() {
    let ours = Process::default().variable("HOLDFAST_ADMIN_TOKEN", "open sesame");
    let theirs = Process::default().variable("SHARED_SQS_ADMIN_TOKEN", "open sesame");
    for options in [ours.load().unwrap(), theirs.load().unwrap()] {
        let token = options.admin.token.as_ref().unwrap();
        assert!(token.is(b"open sesame"));
        assert!(!token.is(b"open sesamf") && !token.is(b"open sesam") && !token.is(b""));
        assert!(!format!("{options:?}").contains("sesame"));
    }
    assert!(Process::default().load().unwrap().admin.token.is_none());
}

#[test]
fn the_sample_file_says_the_defaults_and_every_line_of_it_works() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/holdfast.toml");
    let sample = std::fs::read_to_string(sample).unwrap();
    let load = |text: &str| {
        let process = Process::default().file("/run/credentials/holdfast.service/key", "secret");
        process.config(text).load().unwrap()
    };
    let sampled = load(&sample);
    let bare = load("");
    let values = |options: &Options| {
        let settings = options.origins();
        settings
            .map(|setting| setting.text.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(values(&sampled), values(&bare));
    let is_setting = |line: &&str| line.starts_with('[') || line.contains(" = ");
    let all = sample
        .lines()
        .map(|line| line.strip_prefix("# ").filter(is_setting).unwrap_or(line));
    let all = load(&all.collect::<Vec<_>>().join("\n"));
    // With its dead-letter queue.
    assert_eq!((all.auth.keys.len(), all.queues.len()), (1, 2));
}

#[test]
fn defaults_follow_a_small_memory() {
    let limits = |process: Process| {
        let config::Options {
            server,
            broker,
            store,
            ..
        } = process.load().unwrap();
        let mebibytes = [
            server.request_bytes_in_flight_max,
            broker.bytes_in_flight_max,
            store.cache_bytes,
            broker.jobs_memory_bytes,
            broker.state_memory_max,
        ];
        let counts = [server.connections_max.into(), broker.queues_max];
        (counts, mebibytes.map(|bytes| bytes >> 20))
    };
    let with = |memory| Process::default().variable("HOLDFAST_MEMORY_BYTES", memory);
    assert_eq!(limits(with("256MiB")), ([1_000, 8_192], [32, 32, 16, 16, 192]));
    assert_eq!(limits(with("1GiB")), ([2_048, 32_768], [64, 64, 64, 64, 768]));
    assert_eq!(
        limits(with("8GiB")),
        ([10_000, 100_000], [256, 256, 64, 512, 6_144])
    );
    let chosen = with("256MiB").variable("HOLDFAST_CONNECTIONS_MAX", "5000");
    assert_eq!(limits(chosen).0, [5_000, 8_192]);
}

#[test]
fn the_viewer_token_must_differ_from_the_admin_token() {
    let with_viewer = |token| {
        Process::default()
            .variable("HOLDFAST_ADMIN_TOKEN", "open sesame")
            .variable("HOLDFAST_VIEWER_TOKEN", token)
            .load()
    };

    let options = with_viewer("open wheat").unwrap();
    assert!(options.admin.viewer_token.unwrap().is(b"open wheat"));
    assert!(with_viewer("open sesame").is_err());
}
