//! Makes the words smaller: the files of a language become one module, which compresses better, and long keys get short names.

use std::collections::BTreeMap;

/// Returns one module with the members of all subjects, which have been squeezed. Words have no stack traces, so line ends go too.
pub(crate) fn join_words(subjects: impl Iterator<Item = String>) -> String {
    let members = subjects.map(|subject| {
        assert!(!subject.contains('`'), "a file of words has no templates");
        let line = subject.replace('\n', "");
        let object = line.strip_prefix("export default{");
        let members = object.and_then(|rest| rest.strip_suffix('}'));
        members
            .expect("a file of words only exports an object")
            .to_owned()
    });
    format!("export default{{{}}}\n", Vec::from_iter(members).join(","))
}

/// Short names for the outermost keys that have a capital, such as `newQueue`. So code must spell these out as `w.newQueue`.
///
/// Other keys stay, because code looks them up by the server's codes.
pub(crate) struct ShortKeys(BTreeMap<String, String>);

impl ShortKeys {
    /// Takes the keys from the sources of one language.
    pub(crate) fn new(subjects: &[String]) -> Self {
        let lines = subjects.iter().flat_map(|subject| subject.lines());
        let keys = lines.filter_map(|line| line.strip_prefix("  ")).map(leading_name);
        let keys = keys.filter(|key| key.contains(char::is_uppercase));
        // No key that stays begins with a capital.
        let ends = || ('a'..='z').chain('A'..='Z');
        let mut names = ('A'..='Z').flat_map(|first| ends().map(move |last| format!("{first}{last}")));
        let named = keys.map(|key| (key.to_owned(), names.next().expect("two letters suffice")));
        Self(named.collect())
    }

    /// Renames the keys in the source of a subject.
    pub(crate) fn in_words(&self, source: &str) -> String {
        self.rename(source, "\n  ", |_| true)
    }

    /// Renames each `w.key` in a script.
    pub(crate) fn in_script(&self, source: &str) -> String {
        self.rename(source, "w.", |before| !before.ends_with(is_in_name))
    }

    /// Renames the keys that follow `mark`, where `counts` accepts the text before it.
    fn rename(&self, source: &str, mark: &str, counts: impl Fn(&str) -> bool) -> String {
        let (mut renamed, mut rest) = (String::new(), source);
        while let Some((before, after)) = rest.split_once(mark) {
            let key = leading_name(after);
            renamed.push_str(before);
            let short = self.0.get(key).filter(|_| counts(&renamed));
            renamed.push_str(mark);
            rest = match short {
                Some(short) => {
                    renamed.push_str(short);
                    &after[key.len()..]
                }
                None => after,
            };
        }
        renamed + rest
    }
}

fn leading_name(text: &str) -> &str {
    text.split(|it| !is_in_name(it)).next().unwrap_or_default()
}

fn is_in_name(it: char) -> bool {
    it.is_alphanumeric() || matches!(it, '_' | '$')
}
