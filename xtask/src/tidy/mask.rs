//! Hides the comments and literals of Rust source, so that the rules search only code.

/// Counts the lines of masked text that have code. Blank lines and comments are free, so that no limit rewards compression.
pub(super) fn code_lines(masked: &str) -> usize {
    masked.lines().filter(|line| !line.trim().is_empty()).count()
}

/// Returns `text` with each character of a comment replaced by a space, and each character of a literal by `#`. Line breaks stay.
pub(super) fn mask(text: &str) -> String {
    let characters: Vec<char> = text.chars().collect();
    let mut masked = String::with_capacity(text.len());
    let mut at = 0;

    while at < characters.len() {
        let end = match characters[at] {
            '/' if characters.get(at + 1) == Some(&'/') => end_of_line(&characters, at),
            '/' if characters.get(at + 1) == Some(&'*') => end_of_comment(&characters, at),
            '"' => end_of_string(&characters, at),
            'r' if !follows_word(&characters, at) => end_of_raw_string(&characters, at).unwrap_or(at),
            '\'' => end_of_character(&characters, at).unwrap_or(at),
            _ => at,
        };

        if end == at {
            masked.push(characters[at]);
            at += 1;
        } else {
            let filler = if characters[at] == '/' { ' ' } else { '#' };
            let hidden = characters[at..end]
                .iter()
                .map(|c| if *c == '\n' { '\n' } else { filler });
            masked.extend(hidden);
            at = end;
        }
    }
    masked
}

fn end_of_line(characters: &[char], start: usize) -> usize {
    let length = characters[start..].iter().take_while(|c| **c != '\n').count();
    start + length
}

fn end_of_comment(characters: &[char], start: usize) -> usize {
    let mut at = start;
    let mut depth = 0_usize;
    while at < characters.len() {
        match (characters[at], characters.get(at + 1)) {
            ('/', Some('*')) => (at, depth) = (at + 2, depth + 1),
            ('*', Some('/')) => (at, depth) = (at + 2, depth - 1),
            _ => at += 1,
        }
        if depth == 0 {
            return at;
        }
    }
    characters.len()
}

fn end_of_string(characters: &[char], start: usize) -> usize {
    let mut at = start + 1;
    while at < characters.len() && characters[at] != '"' {
        at += if characters[at] == '\\' { 2 } else { 1 };
    }
    (at + 1).min(characters.len())
}

/// Returns the end of `r"..."` or `r#"..."#`, or `None` if no raw string begins at `start`.
fn end_of_raw_string(characters: &[char], start: usize) -> Option<usize> {
    let hashes = characters[start + 1..].iter().take_while(|c| **c == '#').count();
    if characters.get(start + 1 + hashes) != Some(&'"') {
        return None;
    }

    let mut at = start + 2 + hashes;
    while at < characters.len() {
        let closing = characters[at + 1..]
            .iter()
            .take(hashes)
            .filter(|c| **c == '#')
            .count();
        if characters[at] == '"' && closing == hashes {
            return Some(at + 1 + hashes);
        }
        at += 1;
    }
    Some(characters.len())
}

/// Returns the end of a character literal, and `None` for a lifetime.
fn end_of_character(characters: &[char], start: usize) -> Option<usize> {
    if characters.get(start + 1) == Some(&'\\') {
        // The escaped character itself may be a quote.
        let length = characters
            .get(start + 3..)?
            .iter()
            .take_while(|c| **c != '\'')
            .count();
        return Some(start + 4 + length);
    }
    (characters.get(start + 2) == Some(&'\'')).then_some(start + 3)
}

/// Returns whether the character at `at` continues a word. The literal prefixes `b` and `c` are not treated as words.
fn follows_word(characters: &[char], at: usize) -> bool {
    let is_word = |at: usize| {
        characters
            .get(at)
            .is_some_and(|c| c.is_alphanumeric() || *c == '_')
    };
    let Some(before) = at.checked_sub(1) else {
        return false;
    };
    let is_prefix = matches!(characters[before], 'b' | 'c') && !before.checked_sub(1).is_some_and(is_word);
    is_word(before) && !is_prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_literals_are_hidden() {
        assert_eq!(mask("a // }"), "a     ");
        assert_eq!(mask("/* /* */ */a"), "           a");
        assert_eq!(mask(r#"f("}\"}")"#), "f(######)");
        assert_eq!(mask(r##"br#"}"}"#;"##), "b########;");
        assert_eq!(mask(r"['}', '\'', '\u{7d}']"), "[###, ####, ########]");
    }

    #[test]
    fn a_lifetime_is_not_a_literal() {
        let text = "fn a<'x>(s: &'x str) {}";
        assert_eq!(mask(text), text);
    }

    #[test]
    fn only_lines_of_code_count() {
        let text = "fn a() {\n  one();\n\n  // Why.\n  two(\n    \"text\"\n  );\n}\n";
        assert_eq!(code_lines(&mask(text)), 6);
    }

    #[test]
    fn lines_stay_where_they_were() {
        let text = "a\n/* b\nc */ \"d\ne\"\n'f'\n";
        assert_eq!(mask(text).matches('\n').count(), text.matches('\n').count());
    }
}
