//! Roles as operators see them: the verbs, definitions, backups, the rotation of the seal key, and findings.

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::LIMIT;
use harness::{Scratch, Server, Shell, Signer, eventually, wait_for};
use serde_json::{Value, json};

use crate::fixtures::diagnosis::run_remedies;
use crate::fixtures::issuer::{
    ACCOUNT, Deployment, ISSUER, QUEUE, ROLE, ROLE_ARN, SEAL_KEY, SUBJECT, Settings, TestIssuer, assume_role,
    changed, cluster, create_role, deployment, form, furnish, post_form, wait_for_keys,
};

const KEY: &str = "HOLDFAST_SEAL_KEY";
/// What makes an issuer one for sign-in.
const CLIENT: &str = "client_id = \"holdfast\"\nredirect_url = \"http://127.0.0.1:4101/console/\"\n";

fn run(server: &Server, line: &str) -> Result<String> {
    Shell::operator(server).done(line)
}

/// Runs a command that succeeds and prints all of these texts.
fn prints(server: &Server, line: &str, texts: &[&str]) -> Result<()> {
    let printed = run(server, line)?;
    let squeezed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in texts {
        ensure!(squeezed.contains(text), "{line}: no {text:?} in {printed}");
    }
    Ok(())
}

/// Returns the status of a send.
fn send(server: &Server, session: &Signer) -> Result<u16> {
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": "m" });
    Ok(session.call(server.sqs_address(), "SendMessage", &input)?.0)
}

fn role_names(server: &Server) -> Result<Vec<String>> {
    let list = Shell::operator(server).json("role list --tenant shop")?;
    let roles = list["roles"].as_array().context("no roles")?.iter();
    Ok(roles
        .filter_map(|role| Some(role["name"].as_str()?.to_owned()))
        .collect())
}

/// Starts a server that also has `ci`, another issuer for workloads, and `corp`, which only signs people in.
fn with_three_issuers(issuer: &TestIssuer) -> Result<Deployment> {
    let corp = format!(
        "[[auth.issuers]]\nname = \"corp\"\nurl = \"{}\"\n{CLIENT}",
        issuer.url()
    );
    let settings = Settings::new(&[issuer.settings(ISSUER), issuer.settings("ci"), corp].concat())?;
    let nodes = vec![Server::start(settings.launch())?];
    furnish(&nodes[0])?;
    wait_for_keys(&nodes[0])?;
    Ok(Deployment { nodes, settings })
}

fn restart(server: &mut Server) -> Result<()> {
    server.stop()?;
    server.restart()
}

#[test]
fn the_printed_variables_open_a_session_that_ends_with_the_role() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = with_three_issuers(&issuer)?;
    let server = deployment.server();
    let shell = Shell::operator(deployment.server());
    let create = format!(
        "role create a+b --tenant shop --issuer k8s --subject cn=x,o=y --subject {SUBJECT} --scope send:orders --max-session 90m"
    );
    let printed = run(server, &create)?;
    let variable = |name| printed.lines().find_map(|line| line.strip_prefix(name));
    ensure!(
        variable("AWS_ENDPOINT_URL_STS=") == Some(&server.sqs_url()),
        "{printed}"
    );
    let arn = variable("AWS_ROLE_ARN=").context("no ARN")?;
    let session = assume_role(server, arn, &issuer.token(SUBJECT))?;
    ensure!(send(server, &session)? == 200);
    let listed = &shell.json("role list --tenant shop")?["roles"][0];
    let expected = json!({
        "name": "a+b", "account": ACCOUNT, "arn": arn, "issuer": ISSUER, "subjects": ["cn=x,o=y", SUBJECT],
        "scopes": ["send:orders"], "max_session_seconds": 5_400, "created": listed["created"], "created_by": "admin token",
    });
    ensure!(*listed == expected, "{listed}");
    let rows = ["a+b k8s send:orders 1h30m", "worker k8s everything 12h"];
    prints(server, "role list --tenant shop", &rows)?;
    let rows = ["k8s", "corp"].map(|name| format!("{name} {} ", issuer.url()));
    prints(
        server,
        "role issuers",
        &[&format!("{}roles 1", rows[0]), &format!("{}sign-in 1", rows[1])],
    )?;

    shell.fails("role delete a+b --tenant shop", 5, "--yes")?;
    prints(
        server,
        "role delete a+b --tenant shop --dry-run",
        &["would send: DELETE"],
    )?;
    ensure!(send(server, &session)? == 200);
    prints(server, "role delete a+b --tenant shop --yes", &["deleted a+b"])?;
    ensure!(send(server, &session)? == 403);
    shell.fails("role delete a+b --tenant shop --yes", 4, "holdfast role list")?;
    let notes = ["create", "delete"].map(|verb| format!("role.{verb} {ACCOUNT}/a+b"));
    prints(server, "audit", &[&notes[0], &notes[1], "send:orders"])?;
    shell.fails("tenant delete shop", 5, "keys and roles")
}

#[test]
fn a_bad_role_is_refused_with_its_cause_also_in_a_dry_run() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = with_three_issuers(&issuer)?;
    let server = deployment.server();
    let refuses = |account: &str, changes: Value, expected: u16, says: &str| {
        let role = changed(
            json!({ "name": "new", "issuer": ISSUER, "subjects": [SUBJECT] }),
            changes,
        );
        for prefix in ["/dry-run", ""] {
            let path = format!("{prefix}/tenants/{account}/roles");
            let (status, answer) = server.admin().try_call(&format!("POST {path}"), &role)?;
            ensure!(
                status == expected && answer.to_string().contains(says),
                "{path} {role}: {status} {answer}"
            );
        }
        Ok(())
    };
    for (changes, says) in [
        (json!({ "name": "../a" }), "begins with a letter or digit"),
        (json!({ "name": "a".repeat(65) }), "1 to 64"),
        (json!({ "issuer": "k9s" }), "there is no issuer"),
        (json!({ "issuer": "k9s" }), "use one of k8s, ci;"),
        (json!({ "issuer": "corp" }), "has no audience"),
        (json!({ "subjects": [] }), "1 to 20 subjects, not 0"),
        (json!({ "subjects": vec!["a"; 21] }), "1 to 20 subjects, not 21"),
        (
            json!({ "subjects": ["a", "*"] }),
            "subject 2 is invalid: it has only wildcards",
        ),
        (json!({ "scopes": ["send:user.created"] }), "send:user-created"),
        (json!({ "scopes": ["read"] }), "send:orders"),
        (
            json!({ "max_session_seconds": 899 }),
            "900 to 43200 seconds, not 899",
        ),
        (
            json!({ "max_session_seconds": (1_u64 << 32) + 900 }),
            "900 to 43200",
        ),
        (json!({ "subject": "a" }), "did you mean subjects?"),
    ] {
        refuses("shop", changes, 400, says)?;
    }
    refuses("shop", json!({ "name": ROLE }), 409, "has a role with this name")?;
    refuses("200000000009", json!({}), 404, "holdfast tenant create")?;
    ensure!(role_names(server)? == [ROLE]);
    for number in 1..100 {
        create_role(server, &format!("r{number}"), json!({}))?;
    }
    refuses("shop", json!({}), 409, "more than 100 roles")
}

#[test]
fn an_operator_with_a_claim_has_no_token() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = with_three_issuers(&issuer)?;
    let server = deployment.server();
    prints(server, "operator create alice --role admin", &["shown only once"])?;
    ensure!(!run(server, "operator list")?.contains("SIGN-IN"));
    let create = "operator create on-call --role admin --issuer corp";
    let (said, code) = Shell::operator(server).run(create)?;
    ensure!(code == 2 && said.contains("--claim"), "{said}");
    let printed = run(server, &format!("{create} --claim groups=sre"))?;
    ensure!(
        printed.contains("corp: groups=sre") && !printed.contains("token"),
        "{printed}"
    );
    prints(server, "operator list", &["SIGN-IN", "token", "corp: groups=sre"])
}

/// Writes definitions to a file, and returns the command line of a verb for it.
fn with_file(deployment: &Deployment, verb: &str, definitions: &Value) -> Result<String> {
    let file = deployment
        .settings
        .write("definitions.json", &definitions.to_string())?;
    Ok(format!("definitions {verb} {}", file.display()))
}

fn export(server: &Server) -> Result<Value> {
    server.admin().get("/definitions")
}

#[test]
fn an_import_ends_sessions_only_if_it_withdraws_trust() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = with_three_issuers(&issuer)?;
    let server = deployment.server();
    let token = issuer.token(SUBJECT);
    let mut definitions = export(server)?;
    prints(
        server,
        &with_file(&deployment, "diff", &definitions)?,
        &["no differences"],
    )?;
    let pattern = definitions["roles"][0]["subjects"][0].clone();
    for (changes, action, expected) in [
        (
            json!({ "subjects": ["other", pattern], "max_session_seconds": 3_600 }),
            "set_role",
            200,
        ),
        (json!({ "scopes": ["recv:orders"] }), "set_role", 403),
        (json!({ "scopes": ["send:orders"] }), "set_role", 200),
        (json!({ "subjects": [pattern] }), "replace_role", 403),
        (json!({ "issuer": "ci" }), "replace_role", 403),
    ] {
        let session = assume_role(server, ROLE_ARN, &token)?;
        let before = export(server)?;
        definitions["roles"][0] = changed(definitions["roles"][0].clone(), changes);
        let line = with_file(&deployment, "import", &definitions)?;
        let foreseen = run(server, &format!("{line} --dry-run"))?;
        ensure!(
            foreseen.starts_with(&format!("{action} {ACCOUNT}/{ROLE} ")),
            "{foreseen}"
        );
        ensure!(
            foreseen.contains("ends its sessions") == (action == "replace_role"),
            "{foreseen}"
        );
        if action == "replace_role" {
            Shell::operator(server).fails(&line, 5, "ends its sessions")?;
        }
        ensure!(export(server)? == before);
        ensure!(run(server, &format!("{line} --yes"))? == foreseen && export(server)? == definitions);
        ensure!(send(server, &session)? == expected, "{foreseen}");
    }
    let before = export(server)?;
    definitions["roles"][0]["scopes"] = json!([]);
    let widened = run(server, &with_file(&deployment, "import", &definitions)?);
    ensure!(widened.is_err_and(|error| format!("{error:#}").contains("could do everything")));
    ensure!(export(server)? == before);
    definitions["roles"] = json!([]);
    run(server, &with_file(&deployment, "import", &definitions)?)?;
    ensure!(role_names(server)? == [ROLE], "an import deletes nothing");
    run(server, "role delete worker --tenant shop --yes")?;
    ensure!(
        export(server)?.get("roles").is_none(),
        "older versions refuse the field"
    );
    Ok(())
}

#[test]
fn a_role_that_cannot_be_stored_refuses_an_import_of_any_size_before_it_begins() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let account = "200000000002";
    let before = export(server)?;
    // These make a file that the command line sends in parts.
    let long: Vec<_> = (0..20).map(|number| format!("{number:0500}")).collect();
    let role = |number, subjects: &[String]| json!({ "account": account, "name": format!("r{number}"), "issuer": ISSUER, "subjects": subjects });
    let file = |roles: Vec<Value>| {
        let tenant = json!({ "account": account, "name": "new" });
        let queue = json!({ "account": account, "name": "q" });
        let definitions =
            json!({ "schema": before["schema"], "tenants": [tenant], "queues": [queue], "roles": roles });
        with_file(&deployment, "import", &definitions)
    };
    let large: Vec<_> = (0..30).map(|number| role(number, &long)).collect();
    for (others, changes, code, says) in [
        (&large[..1], json!({ "issuer": "ci" }), 2, "there is no issuer"),
        (&large[..], json!({ "issuer": "ci" }), 2, "there is no issuer"),
        (&large[..1], json!({ "name": "r0" }), 2, "defined twice"),
        (
            &large[..1],
            json!({ "account": "200000000003" }),
            2,
            "not managed",
        ),
        (&large[..1], json!({ "subjects": ["*"] }), 2, "only wildcards"),
        (
            &(0..100)
                .map(|number| role(number, &long[..1]))
                .collect::<Vec<_>>(),
            json!({}),
            5,
            "more than 100",
        ),
    ] {
        let line = file([others, &[changed(role(100, &long[..1]), changes)]].concat())?;
        Shell::operator(server).fails(&line, code, says)?;
        ensure!(export(server)? == before, "{says}");
    }
    let line = file(large)?;
    ensure!(run(server, &line)?.matches("create_role").count() == 30);
    prints(server, &line, &["no differences"])
}

#[test]
fn a_role_that_a_later_backup_shows_as_deleted_or_narrowed_stays_so() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let folder = Scratch::new("backups")?;
    let backups = folder.path().display();
    let back_up = format!("backup create --unencrypted --to {backups} --json");
    create_role(server, "deleted", json!({}))?;
    let narrowed = create_role(server, "narrowed", json!({}))?;
    let created = run(server, &back_up)?;
    let created: Value = serde_json::from_str(created.lines().next().context("no document")?)?;
    let earlier = created["backup"]["id"].as_str().context("no id")?;

    run(server, "role delete deleted --tenant shop --yes")?;
    let role =
        json!({ "account": ACCOUNT, "name": "narrowed", "issuer": ISSUER, "subjects": ["somebody-else"] });
    let definitions = json!({ "schema": "holdfast.definitions/v1", "roles": [role] });
    server.admin().post("/definitions?confirm=true", definitions)?;
    run(server, &back_up)?;

    let mut restored = Server::start_prepared(deployment.settings.launch(), |new| {
        let line = format!(
            "restore {backups} --backup {earlier} --data-dir {}",
            new.display()
        );
        run(server, &line).map(drop)
    })?;
    restored.wait_until_ready()?;

    assert_eq!(role_names(&restored)?, ["narrowed", ROLE]);
    eventually(|| assume_role(&restored, ROLE_ARN, &issuer.token(SUBJECT)))?;
    ensure!(assume_role(&restored, &narrowed, &issuer.token(SUBJECT)).is_err());
    Ok(())
}

#[test]
fn a_restore_brings_roles_back_and_says_so() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let folder = Scratch::new("backups")?;
    let server = deployment.server();
    let backups = folder.path().join("backups");
    let narrow = |name: &str| {
        let role = json!({ "account": ACCOUNT, "name": name, "issuer": ISSUER, "subjects": [SUBJECT] });
        let definitions = json!({ "schema": "holdfast.definitions/v1", "roles": [role] });
        server.admin().post("/definitions?confirm=true", definitions)
    };
    // What happened to a name before the backup does not keep its role out.
    create_role(server, "recreated", json!({}))?;
    run(server, "role delete recreated --tenant shop --yes")?;
    for name in ["recreated", "deleted", "replaced"] {
        create_role(server, name, json!({}))?;
    }
    narrow(ROLE)?;
    let session = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    run(
        server,
        &format!("backup create --unencrypted --to {}", backups.display()),
    )?;
    run(server, "role delete deleted --tenant shop --yes")?;
    narrow("replaced")?;

    let restore = format!("restore {}", backups.display());
    let mut whole = Server::start_prepared(deployment.settings.launch(), |new| {
        prints(
            server,
            &format!("{restore} --data-dir {}", new.display()),
            &["check keys, roles and operators"],
        )
    })?;
    whole.wait_until_ready()?;
    ensure!(role_names(&whole)?.len() == 4 && send(&whole, &session)? == 200);

    run(server, "queue delete orders --tenant shop --yes")?;
    run(server, "tenant delete shop --yes")?;
    prints(server, &format!("{restore} --account shop"), &["it has no roles"])?;
    ensure!(role_names(server)?.is_empty());
    let with_keys = format!("{restore} --account shop --record-only --with-keys");
    prints(
        server,
        &with_keys,
        &[
            "after the newest backup: recreated worker",
            "were deleted: deleted replaced",
        ],
    )?;
    ensure!(role_names(server)? == ["recreated", ROLE]);
    let renewed = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    ensure!([send(server, &session)?, send(server, &renewed)?] == [403, 200]);
    run(server, &with_keys)?;
    ensure!(send(server, &renewed)? == 200, "a role that exists stays");
    Ok(())
}

/// Waits until a finding has a level, and checks that `doctor` says it in these words.
fn reports(server: &Server, (code, level): (&str, &str), sentence: &str) -> Result<Value> {
    let finding = eventually(|| {
        let finding = server.admin().wait_for_finding(code)?;
        ensure!(finding["level"] == level, "{finding}");
        Ok(finding)
    })?;
    let shell = Shell::operator(server).without_path();
    eventually(|| {
        let (report, _) = shell.run("doctor")?;
        ensure!(report.contains(sentence), "{report}");
        Ok(())
    })?;
    run_remedies(server)?;
    Ok(finding)
}

fn ends(server: &Server, code: &str) -> Result<()> {
    wait_for("the end of the finding", LIMIT, || {
        let list = server.admin().get("/findings")?;
        Ok((list["complete"] == true && !list.to_string().contains(code)).then_some(()))
    })
}

#[test]
fn an_issuer_that_is_down_is_a_warning_while_its_keys_last() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let mut deployment = deployment(&issuer)?;
    let server = &mut deployment.nodes[0];
    ends(server, "issuer_")?;
    issuer.set_down(true);
    issuer.rotate_keys();
    // A token with an unknown key makes the server fetch.
    post_form(server.sqs_address(), &form(ROLE_ARN, &issuer.token(SUBJECT)))?;
    let finding = reports(
        server,
        ("issuer_failing", "warning"),
        "issuer k8s, and still uses the last ones",
    )?;
    ensure!(finding["issuer"] == ISSUER && finding["count"] == 1, "{finding}");
    restart(server)?;
    reports(
        server,
        ("issuer_failing", "critical"),
        "issuer k8s, so it refuses its tokens",
    )?;
    prints(server, "role issuers", &["0 never", "503"])?;
    issuer.set_down(false);
    ends(server, "issuer_")
}

#[test]
fn an_issuer_that_was_removed_is_reported_until_nothing_names_it() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let Deployment { mut nodes, settings } = with_three_issuers(&issuer)?;
    let server = &mut nodes[0];
    run(
        server,
        "operator create sre --role admin --issuer corp --claim groups=sre",
    )?;
    ends(server, "issuer_")?;
    // An issuer of that name is not enough: this one signs nobody in.
    settings.write("holdfast.toml", &issuer.settings("corp"))?;
    restart(server)?;
    reports(
        server,
        ("issuer_missing", "critical"),
        "issuer k8s, which is named by 1 role\n",
    )?;
    run(server, "role delete worker --tenant shop --yes")?;
    reports(
        server,
        ("issuer_missing", "warning"),
        "issuer corp, which is named by 1 operator\n",
    )?;
    run(server, "operator remove sre --yes")?;
    ends(server, "issuer_")
}

#[test]
fn a_node_that_refuses_the_sessions_of_the_majority_is_not_ready() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let mut deployment = cluster(&issuer)?;
    let session = assume_role(deployment.server(), ROLE_ARN, &issuer.token(SUBJECT))?;
    let [first, second, odd] = &mut deployment.nodes[..] else {
        bail!("three nodes");
    };
    odd.stop()?;
    odd.set_variable(KEY, "another seal key");
    odd.restart_unready()?;
    odd.wait_until_it_listens()?;
    wait_for("the node to leave service", LIMIT, || {
        let ready = odd.get("/ready")?;
        Ok((ready.status == 503 && ready.text().contains("wrong seal key")).then_some(()))
    })?;
    ensure!(send(odd, &session)? == 403);
    reports(
        first,
        ("sessions_refused", "critical"),
        "role sessions do not work on every node",
    )?;
    for node in [&mut *first, second] {
        node.wait_until_ready()?;
    }
    odd.set_variable(KEY, SEAL_KEY);
    restart(odd)?;
    ends(first, "sessions_refused")?;
    wait_for("the session to work", LIMIT, || {
        Ok((send(odd, &session)? == 200).then_some(()))
    })
}

#[test]
fn the_previous_seal_key_is_needed_until_its_sessions_have_expired() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let Deployment { mut nodes, settings } = deployment(&issuer)?;
    let server = &mut nodes[0];
    let session = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    let both = settings.launch().variable(KEY, "the new seal key");
    let both = both.variable("HOLDFAST_SEAL_KEY_PREVIOUS", SEAL_KEY);
    server.set_launch(both.clone());
    restart(server)?;
    prints(
        server,
        "seal status",
        &["also signs role sessions", "Run `holdfast seal rotate`"],
    )?;
    prints(server, "seal rotate", &["Keep the previous key until"])?;
    ensure!(send(server, &session)? == 200);
    let ahead = |minutes: u64| {
        settings.write(
            "faults.toml",
            &format!("wall_clock_millis = {}", minutes * 60_000),
        )
    };
    // Only a development server takes faults.
    let faults = ahead(12 * 60 - 10)?;
    std::fs::remove_file(server.data_dir().join("production"))?;
    server.set_launch(
        both.argument("--dev")
            .variable("HOLDFAST_FAULTS", &faults.to_string_lossy()),
    );
    restart(server)?;
    // Repeating the rotation does not begin the wait again.
    let status = Shell::operator(server).json("seal rotate")?;
    ensure!(
        status["previous_key_needed"] == true && status["roles"] == 1,
        "{status}"
    );
    ahead(12 * 60)?;
    eventually(|| prints(server, "seal status", &["The previous key can be removed"]))
}
