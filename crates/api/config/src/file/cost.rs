//! An estimate of the memory that the TOML parser takes for a file.

use input::{TooCostly, check_memory};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

/// Memory for each byte of the text, for which the parser reserves tokens in advance.
const BYTES_PER_BYTE: u64 = 10;
/// Memory of a token and of its event, with the spare capacity of their lists.
const TOKEN_BYTES: u64 = 96;
/// Memory of a value, with the spare capacity of its list or table.
const VALUE_BYTES: u64 = 192;
/// Memory of a table: the first node of its B-tree.
const TABLE_BYTES: u64 = 1_280;

/// Checks that the process has the memory to parse a TOML text.
pub(super) fn check(text: &str) -> Result<(), TooCostly> {
    let mut bytes = BYTES_PER_BYTE * text.len() as u64;

    for token in Source::new(text).lex() {
        let kind = token.kind();
        bytes += TOKEN_BYTES;
        if matches!(kind, TokenKind::Comma | TokenKind::Equals) {
            bytes += VALUE_BYTES;
        } else if matches!(
            kind,
            TokenKind::Dot | TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket
        ) {
            bytes += TABLE_BYTES;
        }
        check_memory(bytes)?;
    }
    Ok(())
}
