//! The files of a fixture: compressed archives, the content of a Redis as commands, and the objects of a bucket.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{Flavor, Redis, SeaweedFs};

/// File with the commands that fill a Redis. Unlike an RDB file, commands load into every version of Redis and Valkey.
pub(super) const REDIS_FILE: &str = "redis.txt";

/// The S3 prefix of the backups, and the name of the folder that holds the objects as files.
pub(super) const S3_PREFIX: &str = "objects";

/// Lua script that dumps a Redis as one command per line, quoted for `redis-cli`. Keys with an expiry, namely the
/// lease, are skipped. Hashes name instances as `HOST-PID`, and the script replaces the host name given in `ARGV[1]`.
const DUMP_SCRIPT: &str = r#"
local lines = {}
local function add(...)
  local words = {...}
  for i, word in ipairs(words) do
    words[i] = '"' .. word:gsub('[^%w:{}. -]', function(c) return string.format('\\x%02x', c:byte()) end) .. '"'
  end
  table.insert(lines, table.concat(words, ' '))
end
local host = '^' .. ARGV[1]:gsub('%p', '%%%0') .. '%-'
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind = redis.call('TYPE', key).ok
  if redis.call('TTL', key) >= 0 then
  elseif kind == 'string' then add('SET', key, redis.call('GET', key))
  elseif kind == 'set' then add('SADD', key, unpack(redis.call('SMEMBERS', key)))
  elseif kind == 'hash' then
    local all = redis.call('HGETALL', key)
    for i = 1, #all, 2 do add('HSET', key, all[i], (all[i + 1]:gsub(host, 'host-'))) end
  else error('cannot dump a ' .. kind) end
end
table.sort(lines)
return table.concat(lines, '\n') .. '\n'
"#;

/// Packs these entries of a folder, without the names of their owners.
pub(super) fn pack(folder: &Path, entries: &[&str], archive: &Path) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "-czf"])
        .arg(archive);
    succeed(tar.arg("-C").arg(folder).args(entries)).map(drop)
}

/// Unpacks an archive of a fixture into a folder.
pub(super) fn unpack(archive: &Path, folder: &Path) -> Result<()> {
    succeed(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder))?;
    for entry in fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()? {
        keep_clock_stopped(&entry.path())?;
    }
    Ok(())
}

/// Ensures that the server treats a data directory as moved, so that no stored time has passed.
///
/// The clock file identifies its directory by inode. On the machine that made the fixture, the file system may reuse
/// that inode, and delays and deduplication ids would then have expired.
fn keep_clock_stopped(data_dir: &Path) -> Result<()> {
    let inode = fs::metadata(data_dir)?.ino().to_le_bytes();
    let clock = fs::read(data_dir.join("clock")).unwrap_or_default();
    if clock.windows(inode.len()).any(|bytes| bytes == inode) {
        let aside = data_dir.with_extension("aside");
        fs::rename(data_dir, &aside)?;
        fs::create_dir(data_dir)?;
        for entry in fs::read_dir(&aside)?.collect::<Result<Vec<_>, _>>()? {
            fs::rename(entry.path(), data_dir.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Writes the content of a Redis into a folder.
pub(super) fn dump_redis(redis: &Redis, folder: &Path) -> Result<()> {
    let host = succeed(Command::new("uname").arg("-n"))?.trim().replace(' ', "-");
    let dump = redis.command(&["EVAL", DUMP_SCRIPT, "0", &host])?;
    let dump = dump.as_str().context("the dump is no text")?;
    Ok(fs::write(folder.join(REDIS_FILE), dump)?)
}

/// Removes the killed instance's registration from the dump in `folder`, as the next instance does after a minute. Until
/// then, the feature level stays at that of the killed instance.
pub(super) fn forget_instances(folder: &Path) -> Result<()> {
    let path = folder.join(REDIS_FILE);
    let dump = fs::read_to_string(&path)?;
    let kept = dump
        .split_inclusive('\n')
        .filter(|line| !line.contains(r#"}:instances" "#));
    Ok(fs::write(&path, kept.collect::<String>())?)
}

/// Starts a Redis and loads the dump in `folder`.
pub(super) fn load_redis(folder: &Path) -> Result<Redis> {
    let redis = Redis::start(&[])?;
    let mut cli = Command::new(Flavor::Redis.program()?.with_file_name("redis-cli"));
    cli.args(["-h", "127.0.0.1", "-p", &redis.port().to_string()]);
    let replies = succeed(cli.stdin(File::open(folder.join(REDIS_FILE))?))?;
    let is_accepted = |reply: &str| reply == "OK" || reply.parse::<u64>().is_ok();
    ensure!(
        replies.lines().all(is_accepted),
        "Redis refused the dump:\n{replies}"
    );
    Ok(redis)
}

/// Writes the objects of a bucket into a folder.
pub(super) fn dump_bucket(s3: &SeaweedFs, folder: &Path) -> Result<()> {
    fs::create_dir(folder.join(S3_PREFIX))?;
    for key in s3.keys(S3_PREFIX)? {
        fs::write(folder.join(&key), s3.get(&key)?)?;
    }
    Ok(())
}

/// Starts an S3 server and uploads the objects in `folder`.
pub(super) fn load_bucket(folder: &Path) -> Result<SeaweedFs> {
    let s3 = SeaweedFs::start(&[])?;
    for entry in fs::read_dir(folder.join(S3_PREFIX))? {
        let entry = entry?;
        let key = format!("{S3_PREFIX}/{}", entry.file_name().to_string_lossy());
        s3.put(&key, &fs::read(entry.path())?)?;
    }
    Ok(s3)
}

fn succeed(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot start {command:?}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {error}");
    Ok(String::from_utf8(output.stdout)?)
}
