//! Runs the files in `cases/`, each against a new [`World`].
//!
//! A step is `[@key] Action {input}`, and must succeed unless the next line is `! STATUS Code text`; that may end in `...`.
//! `= {result}` compares the members that it names: `null` means absent, an object also matches a text that holds it as JSON, and
//! `"$name"` remembers a value the first time. `T:` and `Q:` start the ARN of a topic and a queue, `<80 x>` is 80 times `x`.
//! `take "QUEUE"` receives and deletes messages, and `token "t"` reads what an endpoint would be sent.
//! `dev on` and `dev off` switch `--dev`, and keep the state.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::world::{OWNER, Outcome, QUEUES, TOPICS, World};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

type Variables = BTreeMap<String, String>;

#[tokio::test]
async fn every_case_holds() {
    let mut failures = Vec::new();
    for file in fs::read_dir(format!("{ROOT}/tests/it/cases")).unwrap() {
        let file = file.unwrap();
        let text = fs::read_to_string(file.path()).unwrap();
        let mut world = World::new().await;
        let mut lines = (1..)
            .zip(text.lines())
            .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
            .peekable();
        let mut variables = Variables::new();
        while let Some((number, line)) = lines.next() {
            if let Some(switch) = line.strip_prefix("dev ") {
                world.set_dev(switch == "on");
                continue;
            }

            let outcome = step(&world, &expand(line, &variables)).await;
            let expected = lines.next_if(|(_, line)| line.starts_with(['=', '!']));
            let expected = expand(expected.map_or("= {}", |(_, line)| line), &variables);
            let holds = match (&outcome, expected.split_at(2)) {
                (Ok(result), ("= ", json)) => {
                    fits(result, &serde_json::from_str(json).expect(json), &mut variables)
                }
                (Err(error), ("! ", text)) => text
                    .strip_suffix("...")
                    .map_or(error == text, |start| error.starts_with(start)),
                _ => false,
            };
            if !holds {
                let got = outcome.map_or_else(|error| error, |result| result.to_string());
                failures.push(format!(
                    "{}:{number}\n  {expected}\n  got {got:.2000}",
                    file.file_name().display()
                ));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_action_has_a_case() {
    let files = fs::read_dir(format!("{ROOT}/tests/it/cases")).unwrap();
    let all: String = files
        .map(|file| fs::read_to_string(file.unwrap().path()).unwrap())
        .collect();
    for action in sns_api::ACTIONS
        .iter()
        .filter(|action| **action != "sns:GetCertificate")
    {
        assert!(
            all.contains(&format!("\n{} {{", action.trim_start_matches("sns:"))),
            "{action}"
        );
    }
}

#[test]
fn the_reference_page_is_up_to_date() {
    let path = format!("{ROOT}/../../../docs/reference/sns.md");
    if std::env::var_os("UPDATE_REFERENCE").is_some() {
        fs::write(&path, sns_api::reference()).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == sns_api::reference(),
        "run with UPDATE_REFERENCE=1"
    );
}

async fn step(world: &World, line: &str) -> Outcome {
    let (key, line) = line
        .strip_prefix('@')
        .and_then(|rest| rest.split_once(' '))
        .unwrap_or((OWNER, line));
    let (action, input) = line.split_once(' ').unwrap();
    let input: Value = serde_json::from_str(input).expect(input);
    match action {
        "token" => Ok(world.token().into()),
        "take" => {
            let all = json!({"QueueUrl": input, "MaxNumberOfMessages": 10, "AttributeNames": ["All"], "MessageAttributeNames": ["All"]});
            let received = world.ok("sqs:ReceiveMessage", all).await;
            let messages = received["Messages"].as_array().cloned().unwrap_or_default();
            for message in &messages {
                world
                    .ok(
                        "sqs:DeleteMessage",
                        json!({"QueueUrl": input, "ReceiptHandle": message["ReceiptHandle"]}),
                    )
                    .await;
            }
            Ok(messages.into())
        }
        _ => world.call(key, action, &input).await,
    }
}

fn expand(line: &str, variables: &Variables) -> String {
    let mut line = line.replace("T:", TOPICS).replace("Q:", QUEUES);
    while let Some((start, rest)) = line.split_once(" x>") {
        let (start, count) = start.rsplit_once('<').unwrap();
        line = format!("{start}{}{rest}", "x".repeat(count.parse().unwrap()));
    }
    variables
        .iter()
        .fold(line, |line, (name, value)| line.replace(name, value))
}

fn fits(got: &Value, expected: &Value, variables: &mut Variables) -> bool {
    match (got, expected) {
        (Value::String(got), Value::String(name)) if name.starts_with('$') => {
            variables.entry(name.clone()).or_insert(got.clone()) == got
        }
        (Value::String(got), Value::Object(_)) => {
            serde_json::from_str(got).is_ok_and(|got| fits(&got, expected, variables))
        }
        (Value::Object(_), Value::Object(members)) => members
            .iter()
            .all(|(name, value)| fits(&got[name], value, variables)),
        (Value::Array(got), Value::Array(items)) => {
            got.len() == items.len()
                && got
                    .iter()
                    .zip(items)
                    .all(|(got, item)| fits(got, item, variables))
        }
        _ => got == expected,
    }
}
