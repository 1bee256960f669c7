//! Build script that passes the commit (`BUILD_COMMIT`, empty if unknown) and the kind of profile (`BUILD_PROFILE`) to
//! the binary, and generates the table of embedded manual pages (`pages.rs`).

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

/// The workspace's Git directory. The path is explicit, because Git's own search could find an unrelated repository
/// that encloses a copy of the source.
const GIT_DIR: &str = "../../.git";

const DOCS: &str = "../../docs";
/// The folder of the pages for contributors, which are not part of the manual.
const INTERNALS: &str = "internals";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");

    // Cargo reports "debug" for `dev` and every profile that inherits from it, regardless of debug assertions.
    let profile = env::var("PROFILE").unwrap_or_default();
    println!("cargo::rustc-env=BUILD_PROFILE={profile}");

    let commit = git(&["rev-parse", "--verify", "HEAD"]).unwrap_or_default();
    println!("cargo::rustc-env=BUILD_COMMIT={commit}");
    if !commit.is_empty() {
        watch_head();
    }

    write_pages()
}

/// Writes the table of pages. A page is named after its file, or by its whole path if the file name is not unique.
fn write_pages() -> io::Result<()> {
    println!("cargo::rerun-if-changed={DOCS}");
    let paths = pages_in("")?;

    let mut table = String::new();
    for path in &paths {
        let is_unique = paths
            .iter()
            .filter(|other| file_of(other) == file_of(path))
            .count()
            == 1;
        let name = if is_unique { file_of(path) } else { path };
        let file = format!("/{DOCS}/{path}.md");
        let text = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {file:?}))");
        table += &format!("Page {{ name: {name:?}, path: {path:?}, text: {text} }},\n");
    }

    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("cargo names no OUT_DIR"))?;
    fs::write(Path::new(&out).join("pages.rs"), format!("&[{table}]"))
}

/// Returns the paths of all pages under `folder`, without `.md`. The folder's own pages come before the pages of its
/// subfolders.
fn pages_in(folder: &str) -> io::Result<Vec<String>> {
    let mut entries = fs::read_dir(Path::new(DOCS).join(folder))?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);

    let mut own = Vec::new();
    let mut below = Vec::new();
    for entry in entries {
        let path = format!("{folder}{}", entry.file_name().display());
        // Skip the contributor pages, and hidden files such as editor swap files.
        if path == INTERNALS || file_of(&path).starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            below.extend(pages_in(&format!("{path}/"))?);
        } else if let Some(page) = path.strip_suffix(".md") {
            own.push(page.to_owned());
        }
    }

    own.append(&mut below);
    Ok(own)
}

fn file_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, file)| file)
}

/// Makes Cargo rerun this script when HEAD moves. Only existing paths are watched, because Cargo treats a missing path
/// as changed in every build.
fn watch_head() {
    let path_of = |name: &str| git(&["rev-parse", "--git-path", name]);
    for path in ["HEAD", "reftable"].into_iter().filter_map(path_of) {
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    // A packed branch has no ref file until the next commit, so the nearest existing folder is watched instead.
    if let Some(branch) = git(&["symbolic-ref", "HEAD"]).and_then(|name| path_of(&name))
        && let Some(path) = Path::new(&branch).ancestors().find(|path| path.exists())
    {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .args(["--git-dir", GIT_DIR])
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim_end().to_owned())
}
