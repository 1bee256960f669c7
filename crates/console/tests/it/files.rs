//! What is compiled in: its size, and that lit-html is as it was published.

use std::fs;
use std::io::Write;
use std::path::Path;

use console::FILES;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

#[test]
fn the_console_stays_within_160_kb_and_50_kb_compressed() {
    let all = String::from_iter(FILES.iter().map(|file| file.text));
    let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
    gzip.write_all(all.as_bytes()).unwrap();
    let (bytes, as_one) = (all.len(), gzip.finish().unwrap().len());

    let sizes = |are_words: bool| {
        let files = FILES
            .iter()
            .filter(move |file| file.path.starts_with("words/") == are_words);
        files.map(|file| file.gzip.len())
    };
    let one_visit = sizes(false).sum::<usize>() + sizes(true).max().unwrap();
    let one_by_one: usize = sizes(false).chain(sizes(true)).sum();
    println!(
        "{bytes} bytes; with gzip {as_one} as one stream, {one_by_one} file by file, {one_visit} with one language"
    );
    assert!(bytes <= 160_000 && as_one <= 50_000 && one_visit <= 50_000);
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
