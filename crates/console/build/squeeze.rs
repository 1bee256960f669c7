//! Drops the blanks between the tokens of a script or a style sheet that has no comments, and some punctuation that a script
//! does not need. `const` becomes `let`, as the type check has already refused assignments. Line ends stay.
//!
//! It knows strings, templates and regular expressions, and no grammar. So a regular expression must follow an operator, an opening
//! bracket or `return`, or begin a line, and a division must not begin one. The head of a `for` must be on one line, and no statement may be
//! empty.

use std::iter::Peekable;
use std::str::Chars;

type Source<'a> = Peekable<Chars<'a>>;

/// Returns a style sheet without the blanks around its punctuation. Those between selectors or values have a meaning.
pub(crate) fn squeeze_style(source: &str) -> String {
    let (mut source, mut out) = (source.chars().peekable(), String::new());
    while let Some(next) = source.next() {
        let is_idle =
            out.ends_with(['{', '}', ';', ',', ':', '>']) || matches!(source.peek(), Some('{' | '}' | '>'));
        match next {
            ' ' if is_idle => {}
            ';' if closes(source.clone()) => {}
            '"' | '\'' => copy_literal(next, &mut source, &mut out),
            _ => out.push(next),
        }
    }
    out
}

/// Returns a script with only the blanks that keep two tokens apart.
pub(crate) fn squeeze_script(source: &str) -> String {
    let mut out = String::new();
    copy_code(&mut source.chars().peekable(), &mut out);
    out
}

/// Copies code up to the brace that closes it, or to its end.
fn copy_code(source: &mut Source<'_>, out: &mut String) {
    let can_join = |it: char| matches!(it, '+' | '-' | '/' | '*');
    while let Some(next) = source.next() {
        if next == ' '
            && let Some(before) = out.strip_suffix("const")
            && !before.ends_with(|it| is_word(it) || it == '.')
        {
            out.replace_range(before.len().., "let");
        }
        let (before, after) = (out.chars().next_back(), source.peek().copied());
        let are_both = |kind: &dyn Fn(char) -> bool| before.is_some_and(kind) && after.is_some_and(kind);
        match next {
            ' ' if !are_both(&is_word) && !are_both(&can_join) => {}
            '"' | '\'' | '`' => copy_literal(next, source, out),
            '/' if expects_value(out) => copy_literal(next, source, out),
            '=' if after == Some('>') => {
                unwrap_parameter(out);
                out.push(next);
            }
            ';' if after == Some('\n') && cannot_continue(source.clone()) => {}
            ',' if after == Some('\n') && closes(source.clone()) => {}
            '{' => {
                out.push(next);
                copy_code(source, out);
            }
            '}' => return out.push(next),
            _ => out.push(next),
        }
    }
}

fn is_word(it: char) -> bool {
    it.is_alphanumeric() || matches!(it, '_' | '$')
}

/// Turns `(name)` at the end of the code into `name`, unless that would join it to a word such as `async`.
fn unwrap_parameter(code: &mut String) {
    if let Some((before, name)) = code.strip_suffix(')').and_then(|code| code.rsplit_once('('))
        && !name.is_empty()
        && name.chars().all(is_word)
        && !before.ends_with(is_word)
    {
        *code = format!("{before}{name}");
    }
}

/// Whether the next token cannot continue a statement, so that a line end serves as the semicolon before it.
fn cannot_continue(mut rest: Source<'_>) -> bool {
    rest.find(|it| !it.is_whitespace())
        .is_none_or(|it| is_word(it) || it == '}')
}

/// Whether the next token closes a block or a list, so that no separator is needed before it.
fn closes(mut rest: Source<'_>) -> bool {
    matches!(rest.find(|it| !it.is_whitespace()), Some('}' | ']' | ')'))
}

fn expects_value(code: &str) -> bool {
    let code = code.trim_end_matches(' ');
    code.is_empty() || code.ends_with("return") || code.ends_with(|last| "\n([{,;:=!&|?>+".contains(last))
}

/// Copies a string, a template or a regular expression, whose first character has been read.
fn copy_literal(quote: char, source: &mut Source<'_>, out: &mut String) {
    out.push(quote);
    let mut is_in_class = false;
    while let Some(next) = source.next() {
        out.push(next);
        match next {
            '\\' => out.extend(source.next()),
            '[' | ']' if quote == '/' => is_in_class = next == '[',
            '$' if quote == '`' && source.next_if_eq(&'{').is_some() => {
                out.push('{');
                copy_code(source, out);
            }
            '\n' => assert!(
                quote == '`',
                "a literal does not end in line {}",
                out.lines().count()
            ),
            _ if next == quote && !is_in_class => return,
            _ => {}
        }
    }
}
