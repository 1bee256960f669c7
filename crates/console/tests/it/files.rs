//! What is compiled in: its size, and that lit-html is as it was published.

use std::fs;
use std::io::Write;
use std::path::Path;

use console::FILES;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

#[test]
fn the_console_stays_within_270_kb_and_85_kb_compressed() {
    let all = String::from_iter(FILES.iter().map(|file| file.text));
    let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
    gzip.write_all(all.as_bytes()).unwrap();
    let (bytes, as_one) = (all.len(), gzip.finish().unwrap().len());

    let size_below = |prefix: &str| -> usize {
        let files = FILES.iter().filter(|file| file.path.starts_with(prefix));
        files.map(|file| file.gzip.len()).sum()
    };
    let one_by_one = size_below("");
    let languages = FILES.iter().filter(|file| file.path.starts_with("words/"));
    let languages = languages.map(|file| size_below(file.path.trim_end_matches(".js")));
    let one_visit = one_by_one - size_below("words/") + languages.max().unwrap();
    println!(
        "{bytes} bytes; with gzip {as_one} as one stream, {one_by_one} file by file, {one_visit} with one language"
    );
    assert!(bytes <= 270_000 && as_one <= 85_000 && one_visit <= 85_000);
}

#[test]
fn lit_html_is_unchanged() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("web/lit");
    let sums = fs::read_to_string(folder.join("SHA256SUMS")).unwrap();
    for name in ["LICENSE", "lit-html.js"] {
        let digest = Sha256::digest(fs::read(folder.join(name)).unwrap());
        let digest = String::from_iter(digest.iter().map(|byte| format!("{byte:02x}")));
        assert!(sums.contains(&format!("{digest}  {name}\n")), "{name}");
    }
}
