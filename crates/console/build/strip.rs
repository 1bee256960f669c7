//! Drops comments and indentation from a script or a style sheet. Every line keeps its number, so stack traces match the source.
//!
//! It does not parse. So no string may contain `/**`, and no line of a template may begin with `//`, `/*` or a blank that matters.

/// Returns a source without its `/** */` blocks, the comments that begin a line, and the blanks that do.
pub(crate) fn strip(source: &str) -> String {
    let mut stripped = String::new();
    let mut is_in_comment = false;
    for line in source.lines() {
        let (mut rest, start) = (line, stripped.len());
        loop {
            if is_in_comment {
                let Some((_, after)) = rest.split_once("*/") else {
                    break;
                };
                (rest, is_in_comment) = (after.strip_prefix(' ').unwrap_or(after), false);
            }
            let is_at_start = stripped.len() == start;
            if is_at_start {
                rest = rest.trim_start_matches([' ', '\t']);
                if rest.starts_with("//") {
                    break;
                }
            }
            let opening = if is_at_start && rest.starts_with("/*") {
                "/*"
            } else {
                "/**"
            };
            let Some((code, comment)) = rest.split_once(opening) else {
                stripped.push_str(rest);
                break;
            };
            stripped.push_str(code);
            (rest, is_in_comment) = (comment, true);
        }
        stripped.push('\n');
    }
    assert!(!is_in_comment, "a comment does not end");
    stripped
}
