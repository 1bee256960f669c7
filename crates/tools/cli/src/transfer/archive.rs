//! The output of an export: a file that a later export can append to, or standard output.

use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, ErrorKind, IsTerminal, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::jobs::record::Record;
use super::records::RECORD_BYTES_MAX;
use crate::connection::member::read_object;
use crate::connection::sqs_message::SqsMessage;
use crate::display::terminal::escape_lines;
use crate::invocation::failure::{Failure, Kind};

/// The output file, and the IDs of the messages that it contains.
pub(super) struct Archive {
    file: File,
    ids: HashSet<String>,
    pub(super) written: u64,
}

pub(super) fn is_stdout(path: &Path) -> bool {
    path == Path::new("-") || path == Path::new("/dev/stdout")
}

/// Checks that an export can write to `path`, without creating anything.
pub(super) fn check(path: &Path, is_appending: bool, is_deleting: bool) -> io::Result<()> {
    let refuse = |cause| Err(io::Error::new(ErrorKind::InvalidInput, cause));
    if !is_stdout(path) {
        return if !path.exists() {
            Ok(rustix::fs::access(folder(path), rustix::fs::Access::WRITE_OK)?)
        } else if !is_appending {
            Err(ErrorKind::AlreadyExists.into())
        } else {
            read_ids(&File::open(path)?).map(drop)
        };
    }

    if is_appending {
        return refuse("--append must read the messages that a file has already");
    }
    if is_deleting && !stdout()?.metadata()?.is_file() {
        return refuse("--delete needs a file: what is still in a pipe is lost if its reader fails");
    }
    Ok(())
}

impl Archive {
    pub(super) fn open(path: &Path, is_appending: bool) -> io::Result<Self> {
        let (file, ids) = if is_stdout(path) {
            (stdout()?, HashSet::new())
        } else {
            open_file(path, is_appending)?
        };
        Ok(Self {
            file,
            ids,
            written: 0,
        })
    }

    /// Writes the messages that are not in the file yet, and returns how many were written. If `is_durable` is set,
    /// syncs the file before returning.
    pub(super) fn add(&mut self, records: &[Record], is_durable: bool) -> io::Result<u64> {
        let mut lines = String::new();
        let mut count = 0;
        for record in records {
            if self.ids.insert(record.message.message_id.text().to_owned()) {
                lines += &format!("{}\n", json!(record));
                count += 1;
            }
        }

        if self.file.is_terminal() {
            lines = escape_lines(&lines).into_owned();
        }
        self.file.write_all(lines.as_bytes())?;
        if is_durable {
            self.file.sync_data()?;
        }

        self.written += count;
        Ok(count)
    }
}

pub(super) fn stdout() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

pub(super) fn folder(path: &Path) -> &Path {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}

pub(super) fn open_file(path: &Path, is_appending: bool) -> io::Result<(File, HashSet<String>)> {
    let mut options = OpenOptions::new();
    // Only the owner may access the file, because it contains the queue's messages.
    options.read(true).write(true).mode(0o600);
    let mut file = options
        .create(true)
        .truncate(false)
        .create_new(!is_appending)
        .open(path)?;

    let found = read_ids(&file)?;
    file.set_len(found.bytes)?;
    file.seek(SeekFrom::Start(found.bytes))?;
    if !found.ends_its_line {
        file.write_all(b"\n")?;
    }

    File::open(folder(path))?.sync_all()?;
    Ok((file, found.ids))
}

/// Summary of the leading part of an export file that holds only complete messages, excluding any torn last line.
struct IntactPart {
    ids: HashSet<String>,
    bytes: u64,
    ends_its_line: bool,
}

/// Reads the IDs of the complete messages in a file. Works on bytes and not on decoded text, because appending needs
/// the exact byte offset.
fn read_ids(file: &File) -> io::Result<IntactPart> {
    let mut found = IntactPart {
        ids: HashSet::new(),
        bytes: 0,
        ends_its_line: true,
    };
    let mut reader = BufReader::new(file);
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        let length = (&mut reader)
            .take(RECORD_BYTES_MAX)
            .read_until(b'\n', &mut line)? as u64;
        let text = line
            .strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(&line)
            .trim_ascii();
        let is_last = !line.ends_with(b"\n") && length < RECORD_BYTES_MAX;

        input::check_json(text).map_err(|error| {
            io::Error::new(
                ErrorKind::InvalidInput,
                format!("its line {number} is not a message: {error}"),
            )
        })?;

        match serde_json::from_slice::<Map<String, Value>>(text) {
            Ok(message) => {
                let message: SqsMessage = read_object(message.into());
                found.ids.extend(message.message_id.as_str().map(str::to_owned));
            }
            // The last line is torn: the process was killed while writing it, or a power cut left zeros. The message
            // was not deleted from the queue, so the line can be dropped.
            Err(error)
                if is_last && (error.is_eof() || text.ends_with(b"\0") && !text.starts_with(b"\xff")) =>
            {
                break;
            }
            Err(_) if text.is_empty() => {}
            Err(_) => {
                let cause =
                    format!("its line {number} is not a message in UTF-8, as `holdfast export` writes it");
                return Err(io::Error::new(ErrorKind::InvalidInput, cause));
            }
        }

        found.bytes += length;
        found.ends_its_line = !is_last;
    }
    Ok(found)
}

pub(super) fn cannot_export(path: &Path, error: &io::Error) -> Failure {
    let (kind, hint) = if error.kind() == ErrorKind::AlreadyExists {
        (
            Kind::Precondition,
            "use another file, or append to this one with --append",
        )
    } else if error.kind() == ErrorKind::InvalidInput {
        (Kind::Usage, "name a new file with --to")
    } else if error.kind() == ErrorKind::StorageFull {
        (Kind::Failed, "use a file on a disk with more free space")
    } else {
        (Kind::Failed, "use a file that you can write")
    };

    Failure::new(
        kind,
        format!("cannot export to {}", shown(path)),
        error.to_string(),
        hint,
    )
}

pub(super) fn shown(path: &Path) -> String {
    if is_stdout(path) {
        "standard output".to_owned()
    } else {
        path.display().to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_goes_on_after_its_last_whole_message() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("m.jsonl");
        let message = |id: &str| Record {
            message: read_object(json!({ "MessageId": id, "Body": "b", "ReceiptHandle": "h" })),
            job: None,
        };
        Archive::open(&path, false)
            .unwrap()
            .add(&[message("1"), message("2")], true)
            .unwrap();
        assert_eq!(
            Archive::open(&path, false).err().unwrap().kind(),
            ErrorKind::AlreadyExists
        );
        let whole = fs::read_to_string(&path).unwrap();
        // Torn by a kill, and saved by an editor without the last line break.
        for text in [
            format!("{whole}{{\"MessageId\":\"3\",\"Bo"),
            whole.trim_end().to_owned(),
        ] {
            fs::write(&path, text).unwrap();
            let mut archive = Archive::open(&path, true).unwrap();
            assert_eq!(archive.add(&[message("2"), message("3")], false).unwrap(), 1);
            assert_eq!(
                fs::read_to_string(&path).unwrap(),
                format!("{whole}{}\n", json!(message("3")))
            );
        }
    }

    #[test]
    fn a_file_of_another_form_stays_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("m.json");
        for bytes in [
            &b"notes"[..],
            b"[{\"Body\":\"b\"}]",
            b"{\n\"Body\":\"b\"\n}",
            b"\xff\xfe{\0}\0",
        ] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(
                Archive::open(&path, true).err().unwrap().kind(),
                ErrorKind::InvalidInput
            );
            assert_eq!(fs::read(&path).unwrap(), bytes);
        }
    }
}
