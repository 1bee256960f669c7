//! The Lua scripts, each of which runs atomically in Redis.

use crate::protocol::resp::Command;

/// Builds a script that writes. Without the `allow-oom` flag, a full Redis would also reject the writes that delete
/// messages.
macro_rules! writing {
    ($($part:expr),*) => { concat!("#!lua flags=allow-oom\n", $($part),*) };
}

/// Builds a script that first checks the owner's fencing token. `KEYS[1]` is the head (the log's metadata hash), and
/// `ARGV[1]` is the token.
macro_rules! fenced {
    ($body:literal) => {
        writing!(
            "local term, last, holder = unpack(redis.call('HMGET', KEYS[1], 'term', 'last', 'holder'))
if term ~= ARGV[1] then return redis.error_reply('FENCED term') end",
            $body
        )
    };
}

/// The script that reads the head (the log's metadata). A script may use only its declared keys, so if the caller
/// declared the wrong last segment, the script returns just the correct segment number for a retry.
pub(crate) const LOOK: &str = "#!lua flags=no-writes
local head = redis.call('HMGET', KEYS[1], 'format', 'log', 'term', 'instance', 'holder', 'address', 'since', 'beat', 'floor', 'last',
  'replicas', 'starts', 'purpose', 'safeguard')
if not head[1] then return {} end
if head[10] ~= ARGV[1] then return {head[10]} end
return {head, redis.call('HGET', KEYS[1], 'link_secret'), redis.call('GET', KEYS[2]), redis.call('GET', KEYS[3]),
  redis.call('STRLEN', KEYS[4]), redis.call('GETRANGE', KEYS[4], -16, -1)}";

pub(crate) const DEMAND: &str = writing!(
    "if redis.call('EXISTS', KEYS[1]) == 0 then
  local last = redis.call('EXISTS', KEYS[2]) == 1 and ARGV[3] or 1
  redis.call('HSET', KEYS[1], 'format', ARGV[5], 'log', ARGV[1], 'link_secret', ARGV[2], 'last', last,
    'term', '0-0000000000000000', 'beat', 0, 'floor', 0)
end
local log, floor = unpack(redis.call('HMGET', KEYS[1], 'log', 'floor'))
if log == ARGV[1] and tonumber(floor) < tonumber(ARGV[4]) then redis.call('HSET', KEYS[1], 'floor', ARGV[4]) end"
);

/// The script that raises the marks of a log, and never lowers one.
pub(crate) const MARK: &str = writing!(
    "local log, purpose, safeguard = unpack(redis.call('HMGET', KEYS[1], 'log', 'purpose', 'safeguard'))
if log ~= ARGV[1] then return end
if ARGV[2] == 'production' or (ARGV[2] ~= '' and not purpose) then redis.call('HSET', KEYS[1], 'purpose', ARGV[2]) end
if ARGV[3] == 'replica' or (ARGV[3] ~= '' and not safeguard) then redis.call('HSET', KEYS[1], 'safeguard', ARGV[3]) end"
);

pub(crate) const TAKE: &str = fenced!(
    "
local log, beat, floor = unpack(redis.call('HMGET', KEYS[1], 'log', 'beat', 'floor'))
if log ~= ARGV[2] or beat ~= ARGV[3] or floor ~= ARGV[4] then return redis.error_reply('FENCED head') end
local lease = redis.call('GET', KEYS[2])
if lease and lease ~= holder and lease ~= ARGV[7] then return redis.error_reply('FENCED lease') end
redis.call('HSET', KEYS[1], 'term', ARGV[5], 'instance', ARGV[6], 'holder', ARGV[7], 'address', ARGV[8], 'since', ARGV[9])
redis.call('SET', KEYS[2], ARGV[7], 'PX', ARGV[10])"
);

pub(crate) const RENEW: &str = fenced!(
    "
local lease = redis.call('GET', KEYS[2])
if not holder or (lease and lease ~= holder) then return redis.error_reply('FENCED lease') end
if last ~= ARGV[2] or redis.call('STRLEN', KEYS[3]) ~= tonumber(ARGV[3]) then return redis.error_reply('LENGTH log') end
redis.call('SET', KEYS[2], holder, 'PX', ARGV[4])
redis.call('HINCRBY', KEYS[1], 'beat', 1)
redis.call('HSET', KEYS[1], 'floor', 0)"
);

pub(crate) const RELEASE: &str = fenced!(
    "
if redis.call('GET', KEYS[2]) == holder then redis.call('DEL', KEYS[2]) end
redis.call('HDEL', KEYS[1], 'instance', 'holder', 'address', 'since')"
);

pub(crate) const APPEND: &str = fenced!(
    "
if last ~= ARGV[2] or redis.call('STRLEN', KEYS[2]) ~= tonumber(ARGV[3]) then return redis.error_reply('LENGTH log') end
redis.call('APPEND', KEYS[2], ARGV[4])"
);

/// The script that starts a segment. The script checks the length of the previous segment, because an empty new segment
/// would not reveal a loss.
///
/// The script then replaces the previous segment with a copy, to free the spare capacity that `APPEND` allocated. That
/// spare capacity depends on the sizes of the writes, so a rewritten log could otherwise use a sixth more memory than
/// before.
pub(crate) const BEGIN_SEGMENT: &str = fenced!(
    "
if last ~= ARGV[2] or redis.call('STRLEN', KEYS[2]) ~= tonumber(ARGV[3]) then return redis.error_reply('LENGTH log') end
redis.call('SADD', KEYS[4], 'log:' .. ARGV[5])
redis.call('SET', KEYS[3], ARGV[4])
redis.call('HSET', KEYS[1], 'last', ARGV[5])
if redis.pcall('COPY', KEYS[2], KEYS[5], 'REPLACE') == 1 and redis.pcall('RENAME', KEYS[5], KEYS[2]).err then
  redis.call('DEL', KEYS[5])
end"
);

pub(crate) const TRUNCATE: &str = fenced!(
    "
local length = tonumber(ARGV[3])
if redis.call('STRLEN', KEYS[2]) < length then return redis.error_reply('LENGTH log') end
redis.call('SET', KEYS[2], length > 0 and redis.call('GETRANGE', KEYS[2], 0, length - 1) or '')
redis.call('HSET', KEYS[1], 'last', ARGV[2])"
);

pub(crate) const PUT: &str = fenced!(
    "
redis.call('SADD', KEYS[3], ARGV[2])
redis.call('SET', KEYS[2], ARGV[3])"
);

pub(crate) const CHECK_PIECES: &str = fenced!(
    "
for i = 2, #KEYS do
  if redis.call('EXISTS', KEYS[i]) == 0 then return redis.error_reply('LENGTH snapshot') end
end"
);

pub(crate) const PUBLISH: &str = fenced!(
    "
if redis.call('STRLEN', KEYS[3]) < tonumber(ARGV[3]) then return redis.error_reply('LENGTH log') end
for i = 4, #KEYS do
  if redis.call('EXISTS', KEYS[i]) == 0 then return redis.error_reply('LENGTH snapshot') end
end
redis.call('SET', KEYS[2], ARGV[4])
if tonumber(last) < tonumber(ARGV[2]) then redis.call('HSET', KEYS[1], 'last', ARGV[2]) end"
);

pub(crate) const REMOVE: &str = fenced!(
    "
if (redis.call('GET', KEYS[2]) or '') ~= ARGV[2] then return end
for i = 4, #KEYS do
  redis.call('DEL', KEYS[i])
  redis.call('SREM', KEYS[3], ARGV[i - 1])
end"
);

pub(crate) const ERASE: &str = fenced!(
    "
for i = 1, #KEYS do redis.call('DEL', KEYS[i]) end"
);

pub(crate) const REGISTER: &str = writing!(
    "for i = 1, #ARGV, 2 do
  if ARGV[i + 1] == '' then redis.call('HDEL', KEYS[1], ARGV[i]) else redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1]) end
end
return redis.call('HGETALL', KEYS[1])"
);

pub(crate) const LABEL: &str = fenced!(
    "
redis.call('HSET', KEYS[1], 'deployment', ARGV[2], 'partition', ARGV[3], 'replicas', ARGV[4], 'starts', ARGV[5])"
);

/// The script that compares and swaps fields of a hash. `ARGV` has the name, the old value and the new value of each
/// field.
pub(crate) const SWAP_FIELDS: &str = writing!(
    "for i = 1, #ARGV, 3 do
  if (redis.call('HGET', KEYS[1], ARGV[i]) or '') == ARGV[i + 1] then redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 2]) end
end"
);

/// A Lua prelude that lets a script run during a slot migration although some of its keys do not exist. The prelude
/// rebuilds `KEYS` from the arguments.
///
/// The source node rejects any access to a key that it lacks, so the prelude returns the usual results for a missing
/// key instead. A missing lease key, which has no hash tag and does not decide ownership, is not set.
const WITH_ABSENT_KEYS: &str = "
local KEYS, ARGV = {unpack(ARGV, 2, ARGV[1] + 1)}, {unpack(ARGV, ARGV[1] + 2)}
local real, absent = redis, {GET = false, GETRANGE = '', STRLEN = 0, EXISTS = 0, DEL = 0}
local function call(name, key, ...)
  if type(real.pcall('EXISTS', key)) == 'number' then return real.call(name, key, ...) end
  if absent[name] ~= nil or string.sub(key, 1, 1) ~= '{' then return absent[name] end
  error(real.error_reply('TRYAGAIN new key'))
end
local redis = setmetatable({call = call}, {__index = real})
";

/// Returns the keys that an `EVAL` command declares, or an empty slice for any other command.
pub(crate) fn keys(words: &[Vec<u8>]) -> &[Vec<u8>] {
    match words {
        [name, _, count, rest @ ..] if name == b"EVAL" => {
            &rest[..String::from_utf8_lossy(count).parse().unwrap_or(0)]
        }
        _ => &[],
    }
}

/// Rewrites an `EVAL` command to declare only `keys`. The command's other keys must not exist on either node of the
/// migration.
pub(crate) fn declaring_only(words: &[Vec<u8>], keys: &[&[u8]]) -> Command {
    let script = String::from_utf8_lossy(&words[1]).replacen('\n', WITH_ABSENT_KEYS, 1);
    let arguments = keys.iter().copied().chain(words[2..].iter().map(Vec::as_slice));
    arguments.fold(Command::new("EVAL").text(script).text(keys.len()), Command::bytes)
}
