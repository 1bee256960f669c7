//! `holdfast export`: messages into a file. With `--delete` a message goes only when the disk has it.

use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, ErrorKind, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use serde_json::{Value, json};

use super::moving::interrupted;
use super::outgoing::kept;
use super::sender::{HIDDEN_SECONDS, Queue, Sender};
use super::{Ended, Export};
use crate::dry_run;
use crate::failure::{Failure, Kind};
use crate::output::counted;
use crate::progress::Progress;

/// Messages that are written in a second at least.
const SLOWEST: u64 = 200;
/// The longest time that SQS hides a message.
const HIDDEN_SECONDS_MAX: u64 = 43_200;

/// The file, and which messages it has.
struct Archive {
    file: File,
    ids: HashSet<String>,
    written: u64,
}

pub(super) fn run(arguments: &Export) -> Result<Ended, Failure> {
    let Export { to, delete, .. } = arguments;
    let mut sender = Sender::new(&arguments.common)?;
    let queue = sender.source(&arguments.queue)?;
    if queue.is_fifo && !delete {
        return Err(Failure::new(
            Kind::Usage,
            format!("cannot export {} and keep its messages", queue.name),
            "a FIFO queue delivers more messages of a group only after the previous ones are deleted",
            "add --delete; `holdfast import` can send them back",
        ));
    }
    let limit = arguments.limit.unwrap_or(queue.visible);
    let what = |done: &str, messages: u64| {
        let messages = counted(messages, "message");
        format!("{done} {messages} of {} to {}", queue.name, to.display())
    };
    dry_run::stop_before(|| {
        let change = json!({
            "action": "export", "queue": queue.name, "file": to, "messages": limit, "delete": delete,
        });
        let then = if *delete { ", and delete them" } else { "" };
        (what("write", limit) + then, change)
    })?;
    let mut archive = Archive::open(to, arguments.append).map_err(|error| unopened(to, &error))?;
    let mut progress = Progress::new("exporting", limit, arguments.common.json);
    let mut held = Vec::new();
    let result = export(
        &mut sender,
        &queue,
        limit,
        *delete,
        &mut archive,
        &mut held,
        &mut progress,
    );
    drop(progress);
    sender.give_back(&queue, &held);
    let written = archive.written;
    // What was written is said in any case.
    let (left, unseen) = match delete.then(|| sender.queue(&queue.name)) {
        Some(Ok(left)) => (Some(left), None),
        Some(Err(failure)) => (None, Some(failure)),
        None => (None, None),
    };
    let (visible, hidden) = (
        left.as_ref().map(|queue| queue.visible),
        left.as_ref().map(|queue| queue.hidden),
    );
    let document = json!({
        "schema": "holdfast.export/v1", "queue": queue.name, "file": to, "written": written, "of": limit, "deleted": delete,
        "left_visible": visible, "left_hidden": hidden,
    });
    let text = what("wrote", written) + "\n";
    let remains = left.as_ref().and_then(Queue::remains);
    let partial = remains.filter(|_| arguments.limit.is_none()).map(|remains| {
        let what = format!("{} still has messages", queue.name);
        Failure::new(Kind::Partial, what, remains, "")
    });
    let failure = result.err().or(unseen).or(partial).map(|failure| Failure {
        hint: "run the same command with --append to continue, once the rest can be received".to_owned(),
        ..failure
    });
    Ok(Ended {
        document,
        text,
        failure,
    })
}

fn export(
    sender: &mut Sender,
    queue: &Queue,
    limit: u64,
    is_deleting: bool,
    archive: &mut Archive,
    held: &mut Vec<Value>,
    progress: &mut Progress,
) -> Result<(), Failure> {
    // What stays in the queue is hidden until all is written: it would come again otherwise.
    let seconds = HIDDEN_SECONDS + if is_deleting { 0 } else { limit / SLOWEST };
    let mut seen = 0;
    while seen < limit {
        if sender.interrupt.is_heard() {
            return Err(interrupted());
        }
        let messages = sender.receive_for(queue, limit - seen, seconds.min(HIDDEN_SECONDS_MAX))?;
        let written = archive.add(&messages, is_deleting).map_err(|error| {
            sender.give_back(queue, &messages);
            let what = format!("cannot write the messages of {}", queue.name);
            Failure::new(Kind::Failed, what, error.to_string(), "")
        })?;
        if is_deleting {
            sender.delete(queue, &messages)?;
            seen += messages.len() as u64;
        } else {
            // Only the handle is needed to give one back.
            held.extend(
                messages
                    .iter()
                    .map(|message| json!({ "ReceiptHandle": message["ReceiptHandle"] })),
            );
            seen += written;
        }
        let is_over = messages.is_empty() || (!is_deleting && written == 0);
        if is_over {
            return Ok(());
        }
        progress.at(seen);
    }
    Ok(())
}

impl Archive {
    fn open(path: &Path, is_appending: bool) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        // Messages are for whoever may read the queue.
        options.read(true).write(true).mode(0o600);
        let mut file = if is_appending {
            options.create(true).truncate(false).open(path)?
        } else {
            options.create_new(true).open(path)?
        };
        let (mut ids, mut whole) = (HashSet::new(), 0);
        let mut reader = BufReader::new(&file);
        let mut line = Vec::new();
        while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            let message: Value = serde_json::from_slice(&line).unwrap_or_default();
            ids.extend(message["MessageId"].as_str().map(str::to_owned));
            whole += line.len() as u64;
            line.clear();
        }
        // What follows the last line break was being written when a process was killed; its message was not deleted.
        file.set_len(whole)?;
        file.seek(SeekFrom::Start(whole))?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(Self {
            file,
            ids,
            written: 0,
        })
    }

    /// Writes those that it does not have, and returns how many; all of them are on the disk then, if that is asked for.
    fn add(&mut self, messages: &[Value], is_durable: bool) -> io::Result<u64> {
        let before = self.written;
        let mut lines = String::new();
        for message in messages {
            let id = message["MessageId"].as_str().unwrap_or_default();
            if self.ids.insert(id.to_owned()) {
                lines += &format!("{}\n", kept(message));
                self.written += 1;
            }
        }
        self.file.write_all(lines.as_bytes())?;
        if is_durable {
            self.file.sync_data()?;
        }
        Ok(self.written - before)
    }
}

fn unopened(path: &Path, error: &io::Error) -> Failure {
    let (kind, hint) = if error.kind() == ErrorKind::AlreadyExists {
        let hint = "use another file, or append to this one with --append";
        (Kind::Precondition, hint)
    } else {
        (Kind::Failed, "use a file that you can write")
    };
    Failure::new(
        kind,
        format!("cannot create {}", path.display()),
        error.to_string(),
        hint,
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_goes_on_after_its_last_whole_line() {
        let path = std::env::temp_dir().join(format!("holdfast-export-{}.jsonl", std::process::id()));
        let message = |id: &str| json!({ "MessageId": id, "Body": "b", "ReceiptHandle": "h" });
        let mut archive = Archive::open(&path, false).unwrap();
        archive.add(&[message("1"), message("2")], true).unwrap();
        drop(archive);
        let whole = fs::read_to_string(&path).unwrap();
        fs::write(&path, format!("{whole}{{\"MessageId\":\"3\",\"Bo")).unwrap();

        assert_eq!(
            Archive::open(&path, false).err().unwrap().kind(),
            ErrorKind::AlreadyExists
        );
        let mut archive = Archive::open(&path, true).unwrap();
        archive.add(&[message("2"), message("3")], false).unwrap();
        assert_eq!(archive.written, 1);
        let text = fs::read_to_string(&path).unwrap();
        let ids: Vec<Value> = text
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["MessageId"].take())
            .collect();
        assert_eq!(ids, ["1", "2", "3"]);
        fs::remove_file(&path).unwrap();
    }
}
