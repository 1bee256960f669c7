//! The dependency graph between the modules of each crate.
//!
//! A use is a path outside tests and comments. It is followed through imports and re-exports to the file that defines the
//! item. Method calls and the names behind a glob import are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;

use super::mask::mask;
use super::read;
use super::source::{code_part, is_test, test_modules};

/// Maximum number of imports to follow when resolving a path. Without a limit, `use name::name` of another crate would
/// resolve to itself forever.
const IMPORTS_MAX: usize = 8;

/// The segments of a path. A module is identified by its path from the crate root, and the root has no segments.
pub(super) type Segments = Vec<String>;

/// Each module of a crate, with the other modules that it uses.
pub(super) type Uses = BTreeMap<Segments, BTreeSet<Segments>>;

/// Reads every crate under `crates/` and `tests/`, and returns its modules by the folder of the crate.
pub(super) fn read_crates<'a>(root: &Path, files: &'a [String]) -> Result<BTreeMap<&'a str, Uses>> {
    let mut crates: BTreeMap<&str, Vec<(&str, String)>> = BTreeMap::new();
    let mut tests = BTreeSet::new();
    for path in files {
        let Some((folder, file)) = source_file(path) else {
            continue;
        };
        let text = mask(&read(root, path)?);
        tests.extend(test_modules(path, &text));
        crates.entry(folder).or_default().push((file, text));
    }

    let crates = crates.into_iter().map(|(folder, mut files)| {
        files.retain(|(file, _)| !is_test(&format!("{folder}/src/{file}"), &tests));
        (folder, uses(&files))
    });
    Ok(crates.collect())
}

/// Splits the path of a Rust file into the folder of its crate and its path under `src/`.
pub(super) fn source_file(path: &str) -> Option<(&str, &str)> {
    let (folder, file) = path.split_once("/src/")?;
    let is_in_workspace = folder.starts_with("crates/") || folder.starts_with("tests/");
    (is_in_workspace && file.ends_with(".rs")).then_some((folder, file))
}

/// Returns the name of the crate in a folder.
pub(super) fn crate_name(folder: &str) -> &str {
    folder.rsplit_once('/').map_or(folder, |(_, name)| name)
}

/// Returns the module dependency graph of one crate, given each file's path and masked text.
pub(super) fn uses(files: &[(&str, impl AsRef<str>)]) -> Uses {
    let modules: BTreeMap<Segments, Module> = files
        .iter()
        .map(|(file, text)| (module_of(file), Module::parse(code_part(text.as_ref()))))
        .collect();

    let uses = modules.iter().map(|(name, module)| {
        let used = module.paths.iter().filter_map(|path| {
            let (target, is_item) = resolve(&modules, name.clone(), path, 0)?;
            // Naming an enclosing module, as `pub(in crate::a)` does, is not a dependency on that module.
            (target != *name && (is_item || !name.starts_with(&target))).then_some(target)
        });
        (name.clone(), used.collect())
    });
    uses.collect()
}

fn module_of(file: &str) -> Segments {
    let segments = file.trim_end_matches(".rs").split('/');
    match file {
        "lib.rs" | "main.rs" => Vec::new(),
        _ => segments
            .filter(|name| *name != "mod")
            .map(str::to_owned)
            .collect(),
    }
}

/// Returns the module in which a path ends, and whether the path names an item in that module. Returns `None` for a
/// path into another crate.
fn resolve(
    modules: &BTreeMap<Segments, Module>,
    mut at: Segments,
    path: &[String],
    imports_followed: usize,
) -> Option<(Segments, bool)> {
    for (index, segment) in path.iter().enumerate() {
        let child = [&at, &path[index..=index]].concat();
        match segment.as_str() {
            "crate" => at.clear(),
            "super" => drop(at.pop()),
            "self" => {}
            _ if modules.contains_key(&child) => at = child,
            _ => {
                return match modules.get(&at)?.imports.get(segment) {
                    Some(_) if imports_followed == IMPORTS_MAX => None,
                    Some(import) => {
                        let path = [import, &path[index + 1..]].concat();
                        resolve(modules, at, &path, imports_followed + 1)
                    }
                    None => (index > 0).then_some((at, true)),
                };
            }
        }
    }
    Some((at, false))
}

/// The paths in one file.
#[derive(Default)]
struct Module {
    /// The full path of each name that a `use` imports.
    imports: BTreeMap<String, Segments>,
    paths: Vec<Segments>,
}

impl Module {
    fn parse(code: &str) -> Self {
        let mut module = Self::default();
        let tokens = tokens(code);
        let mut rest = tokens.as_slice();
        while let [first, after @ ..] = rest {
            rest = match after {
                _ if *first == "use" => module.parse_tree(after, Vec::new(), true),
                ["::", ..] => module.parse_tree(rest, Vec::new(), false),
                _ => after,
            };
        }
        module
    }

    /// Reads a path or a group of paths that continue `path`, and returns the tokens after it.
    fn parse_tree<'a>(
        &mut self,
        tokens: &'a [&'a str],
        mut path: Segments,
        is_import: bool,
    ) -> &'a [&'a str] {
        let [first, after @ ..] = tokens else {
            return tokens;
        };

        let mut rest = after;
        if *first == "{" {
            loop {
                rest = match rest {
                    [] => return rest,
                    ["}", after @ ..] => return after,
                    [",", after @ ..] => after,
                    _ => self.parse_tree(rest, path.clone(), is_import),
                };
            }
        }

        if *first != "self" || path.is_empty() {
            path.push((*first).to_owned());
        }

        let name = match rest {
            ["::", after @ ..] => return self.parse_tree(after, path, is_import),
            ["as", name, after @ ..] if is_import => {
                rest = after;
                Some((*name).to_owned())
            }
            _ if is_import => path.last().cloned(),
            _ => None,
        };

        self.imports.extend(name.map(|name| (name, path.clone())));
        self.paths.push(path);
        rest
    }
}

/// Splits code into words, `::` and single punctuation characters.
fn tokens(code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        let length = match rest.find(|next: char| !next.is_alphanumeric() && next != '_') {
            Some(0) if rest.starts_with("::") => 2,
            Some(0) => first.len_utf8(),
            end => end.unwrap_or(rest.len()),
        };
        tokens.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_leads_to_the_file_that_defines_the_item() {
        for (code, expected) in [
            ("use crate::a::one::One;", "a/one"),
            ("use crate::{Renamed, b::{self, Bee}};", "a/one b"),
            ("use super::{One as _, two};", "a/one a/two"),
            ("use crate::a; fn f() { a::One::new::<u8>() }", "a/one"),
            ("fn f() -> crate::b::Bee { inner::make() }", "a/user/inner b"),
            ("use super::OWN;", "a"),
            ("pub(in crate::a) fn f(two: u8) {}", ""),
            ("use two::Two; use name::name; use crate::Foreign;", ""),
            ("\n#[cfg(test)]\nmod tests { use crate::b::Bee; }", ""),
        ] {
            let uses = uses(&[
                ("lib.rs", "pub use a::One as Renamed; pub use other::Foreign;"),
                ("a/mod.rs", "pub use self::one::One; const OWN: u8 = 1;"),
                ("a/one.rs", ""),
                ("a/two.rs", ""),
                ("a/user.rs", code),
                ("a/user/inner.rs", ""),
                ("b.rs", ""),
            ]);
            let used = &uses[&module_of("a/user.rs")];
            let used: Vec<_> = used.iter().map(|module| module.join("/")).collect();
            assert_eq!(used.join(" "), expected, "{code}");
        }
    }
}
