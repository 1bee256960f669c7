//! Joins the files of a language into one module. Compressed together they are a fifth smaller, and a browser needs all of them.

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
