//! An estimate of the memory that the `hocon` crate takes for a file, which has no limits of its own.
//!
//! A substitution copies a value, so 40 lines such as `a2 = ${a1}${a1}` describe a terabyte. The estimate lists the
//! leaves of the file and of its includes, and counts a substitution as a copy of every leaf that it can refer to.

use std::collections::BTreeMap;
use std::env;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use hocon::parser::{AstField, AstNode};
use input::check_memory;

use super::unreadable;
use crate::error::ConfigError;
use crate::sources::read_file;

/// Memory for each byte of a text, which is copied several times and split into characters.
const BYTES_PER_BYTE: u64 = 16;
/// Memory of the tokens and nodes that one separator can end, with the spare capacity of their lists.
const SEPARATOR_BYTES: u64 = 768;
/// Memory of one key of a leaf's path, without its text.
const KEY_BYTES: u64 = 192;
/// Memory of an include beside its text: the resolver copies the environment for each.
const INCLUDE_BYTES: u64 = 1 << 20;
/// Number of copies of a top-level value that the resolver holds. It caches one more for each enclosing object.
const COPIES: u64 = 3;
/// Maximum nesting of keys, lists, includes and substitutions together, because the resolver is recursive.
const DEPTH_MAX: usize = 128;
/// Maximum number of `+=` in a file. The resolver nests each one in the previous one.
const APPENDS_MAX: usize = 1_000;

/// Checks that the process has the memory to parse a text.
pub(super) fn check_text(path: &Path, text: &str) -> Result<(), ConfigError> {
    Estimate::new(path).add_text(text)
}

/// Checks that the process has the memory to resolve the includes and substitutions of a parsed file.
pub(super) fn check_tree(path: &Path, tree: &AstNode) -> Result<(), ConfigError> {
    let mut estimate = Estimate::new(path);
    estimate.add_node(tree, &[])?;

    for index in 0..estimate.leaves.len() {
        estimate.expand(index, 0)?;
    }
    Ok(())
}

/// A scalar, an empty object or list, or a substitution.
struct Leaf {
    keys: Vec<String>,
    /// The keys that a substitution refers to, until [`Estimate::expand`] adds their leaves to `size`.
    target: Option<Vec<String>>,
    size: Size,
}

/// The memory of one copy of a value, and the nesting of its deepest part.
#[derive(Clone, Copy)]
struct Size {
    bytes: u64,
    depth: usize,
}

struct Estimate<'a> {
    path: &'a Path,
    bytes: u64,
    appends: usize,
    /// The includes that are being read, outermost first, each with the keys of the object that includes it.
    includes: Vec<(PathBuf, Vec<String>)>,
    /// The leaves in the order of the file.
    leaves: Vec<Leaf>,
    /// The indexes in `leaves`, by the keys of the leaf.
    by_keys: BTreeMap<Vec<String>, Vec<usize>>,
}

impl<'a> Estimate<'a> {
    fn new(path: &'a Path) -> Self {
        Self {
            path,
            bytes: 0,
            appends: 0,
            includes: Vec::new(),
            leaves: Vec::new(),
            by_keys: BTreeMap::new(),
        }
    }

    fn charge(&mut self, bytes: u64) -> Result<(), ConfigError> {
        self.bytes = self.bytes.saturating_add(bytes);
        check_memory(self.bytes).map_err(|error| ConfigError::too_costly(self.path, error))
    }

    /// Charges for the copies that the resolver makes of a value.
    fn charge_value(&mut self, size: Size) -> Result<(), ConfigError> {
        self.check_depth(size.depth)?;
        self.charge(size.bytes.saturating_mul(COPIES + size.depth as u64))
    }

    fn check_depth(&self, depth: usize) -> Result<(), ConfigError> {
        if depth <= DEPTH_MAX {
            return Ok(());
        }
        let cause =
            format!("its keys, includes and substitutions are nested more than {DEPTH_MAX} levels deep");
        Err(ConfigError::too_costly(self.path, cause))
    }

    fn add_text(&mut self, text: &str) -> Result<(), ConfigError> {
        self.charge(BYTES_PER_BYTE * text.len() as u64)?;

        let mut previous = b' ';
        for byte in text.bytes() {
            let is_word = byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_' || !byte.is_ascii();
            let is_indentation = byte == b' ' && previous == b' ';
            if !is_word && !is_indentation {
                self.charge(SEPARATOR_BYTES)?;
            }
            previous = byte;
        }
        Ok(())
    }

    fn add_node(&mut self, node: &AstNode, keys: &[String]) -> Result<(), ConfigError> {
        self.check_depth(keys.len() + self.includes.len())?;

        match node {
            AstNode::Object { fields, .. } if !fields.is_empty() => {
                fields.iter().try_for_each(|field| self.add_field(field, keys))
            }
            AstNode::Array { items, .. } if !items.is_empty() => {
                // No substitution can name an item, so all items share one key.
                let keys = [keys, &[String::new()]].concat();
                items.iter().try_for_each(|item| self.add_node(item, &keys))
            }
            AstNode::Object { .. } | AstNode::Array { .. } => self.add_leaf(keys, 0, None),
            AstNode::Scalar { value, .. } => self.add_leaf(keys, value.raw.len(), None),
            AstNode::Concat { nodes, .. } => nodes.iter().try_for_each(|part| self.add_node(part, keys)),
            AstNode::Substitution { segments, .. } => {
                let target = segments.iter().map(|segment| segment.text.clone()).collect();
                self.add_substitution(keys, target)
            }
            AstNode::Include { path, is_file, .. } => self.add_include(path, *is_file, keys),
        }
    }

    fn add_field(&mut self, field: &AstField, keys: &[String]) -> Result<(), ConfigError> {
        self.appends += usize::from(field.append);
        if self.appends > APPENDS_MAX {
            let cause = format!("it has more than {APPENDS_MAX} settings with +=");
            return Err(ConfigError::too_costly(self.path, cause));
        }

        self.add_node(&field.value, &[keys, field.key.as_slice()].concat())
    }

    fn add_substitution(&mut self, keys: &[String], target: Vec<String>) -> Result<(), ConfigError> {
        // In an included file, a substitution first refers to the object that includes the file.
        if let Some((_, outer)) = self.includes.last().filter(|(_, outer)| !outer.is_empty()) {
            let relative = [outer.as_slice(), target.as_slice()].concat();
            self.add_leaf(keys, 0, Some(relative))?;
        }

        let variable_bytes = env::var_os(target.join(".")).map_or(0, |value| value.len());
        self.add_leaf(keys, variable_bytes, Some(target))
    }

    fn add_leaf(
        &mut self,
        keys: &[String],
        text_bytes: usize,
        target: Option<Vec<String>>,
    ) -> Result<(), ConfigError> {
        let key_bytes: u64 = keys.iter().map(|key| KEY_BYTES + key.len() as u64).sum();
        let size = Size {
            bytes: key_bytes + text_bytes as u64,
            depth: keys.len(),
        };
        self.charge_value(size)?;

        self.by_keys
            .entry(keys.to_vec())
            .or_default()
            .push(self.leaves.len());
        self.leaves.push(Leaf {
            keys: keys.to_vec(),
            target,
            size,
        });
        Ok(())
    }

    /// Adds the files that the resolver reads for an include. The resolver reports a missing file, a circular include and
    /// a syntax error.
    fn add_include(
        &mut self,
        name: &str,
        is_in_working_directory: bool,
        keys: &[String],
    ) -> Result<(), ConfigError> {
        let including = self.includes.last().map_or(self.path, |(path, _)| path.as_path());
        let named = if is_in_working_directory {
            PathBuf::from(name)
        } else {
            including.parent().unwrap_or(including).join(name)
        };
        let candidates = if named.extension().is_some() {
            vec![named]
        } else {
            Vec::from(["properties", "json", "conf"].map(|extension| named.with_extension(extension)))
        };

        for path in candidates {
            if !path.exists() || self.includes.iter().any(|(outer, _)| *outer == path) {
                continue;
            }

            let text = read_file(&path).map_err(|error| unreadable(&path, &error))?;
            self.charge(INCLUDE_BYTES)?;
            self.add_text(&text)?;

            let parsed = hocon::tokenize(&text).and_then(|tokens| hocon::parser::parse_tokens(&tokens));
            if let Ok(tree) = parsed {
                self.includes.push((path, keys.to_vec()));
                self.add_node(&tree, keys)?;
                self.includes.pop();
            }
        }
        Ok(())
    }

    /// Returns the size of a leaf with all that it copies. `nesting` is the number of substitutions that wait for this
    /// result. A leaf that is reached again through a circle counts with its own size.
    fn expand(&mut self, index: usize, nesting: usize) -> Result<Size, ConfigError> {
        let leaf = &mut self.leaves[index];
        let own = leaf.size;
        let Some(target) = leaf.target.take() else {
            return Ok(own);
        };
        let is_self_reference = leaf.keys.starts_with(&target) || target.starts_with(&leaf.keys);
        self.check_depth(nesting)?;

        let mut copied = Size { bytes: 0, depth: 0 };
        for source in self.leaves_at(&target) {
            // A setting that refers to itself gets its earlier value.
            if is_self_reference && source >= index {
                continue;
            }

            let size = self.expand(source, nesting + 1)?;
            let depth = own.depth + size.depth.saturating_sub(target.len());
            self.charge_value(Size { depth, ..size })?;

            copied.bytes += size.bytes;
            copied.depth = copied.depth.max(depth);
        }

        let size = Size {
            bytes: own.bytes + copied.bytes,
            depth: own.depth.max(copied.depth),
        };
        self.leaves[index].size = size;
        Ok(size)
    }

    /// Returns the indexes of the leaves that can make up the value at `keys`: those within it, and those that enclose it.
    fn leaves_at(&self, keys: &[String]) -> Vec<usize> {
        let enclosing = (1..keys.len()).filter_map(|length| self.by_keys.get(&keys[..length]));
        let within = self
            .by_keys
            .range::<[String], _>((Bound::Included(keys), Bound::Unbounded))
            .take_while(|(inner, _)| inner.starts_with(keys))
            .map(|(_, indexes)| indexes);
        enclosing.chain(within).flatten().copied().collect()
    }
}
