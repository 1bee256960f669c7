//! Golden files, as hexadecimal text.

use std::fs;
use std::path::Path;

/// Returns the bytes of a fixture. A missing fixture is written first if `UPDATE_FIXTURES` is set.
#[expect(
    clippy::disallowed_methods,
    reason = "new fixtures are written on request only"
)]
pub(crate) fn fixture(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name);
    if !path.exists() && std::env::var("UPDATE_FIXTURES").is_ok() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, hex(bytes)).unwrap();
    }
    let text = fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("fixture {name}: {error}. UPDATE_FIXTURES=1 writes new ones"));
    let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
    let pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.chunks(2).map(pair).collect()
}

/// Formats bytes as hexadecimal lines of 32 bytes, so that a diff shows the position of a change.
pub(crate) fn hex(bytes: &[u8]) -> String {
    let line = |line: &[u8]| {
        line.iter()
            .map(|byte| format!("{byte:02x}"))
            .chain(["\n".to_owned()])
            .collect::<String>()
    };
    bytes.chunks(32).map(line).collect()
}
