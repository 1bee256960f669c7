//! The text of a search, which matches a body both as it is stored and as it is shown.
//!
//! The console and the command line indent JSON, and the console writes control characters as `‹U+000D›`. Operators copy
//! their search texts from these views.

use serde::de::IgnoredAny;

/// The marks around the code of a control character in the console, in lower case.
const CONTROL_START: &str = "‹u+";
const CONTROL_END: char = '›';

/// A case-insensitive search text.
#[derive(Debug, Clone)]
pub(crate) struct SearchText {
    lowercase: String,
    /// The text without its layout, unless the text has no layout or nothing else.
    squeezed: Option<String>,
}

impl SearchText {
    pub(crate) fn new(text: &str) -> Self {
        let lowercase = text.to_lowercase();
        let copied = restore_controls(&lowercase);
        let has_layout = copied.contains(char::is_whitespace) || copied != lowercase;

        Self {
            squeezed: (has_layout && !copied.trim().is_empty()).then(|| squeeze(&copied)),
            lowercase,
        }
    }

    /// Returns the text in lower case.
    pub(crate) fn as_str(&self) -> &str {
        &self.lowercase
    }

    /// Returns whether `body` contains the text as it is, after indenting its JSON, or after decoding its JSON escapes.
    pub(crate) fn is_in(&self, body: &str) -> bool {
        if body.to_lowercase().contains(&self.lowercase) {
            return true;
        }

        let has_escapes = body.contains('\\');
        if self.squeezed.is_none() && !has_escapes {
            return false;
        }
        if serde_json::from_str::<IgnoredAny>(body).is_err() {
            return self.squeezed.is_some() && self.is_in_view(body);
        }

        (self.squeezed.is_some() && self.is_in_view(&space_json(body, false)))
            || (has_escapes && self.is_in_view(&space_json(body, true)))
    }

    fn is_in_view(&self, view: &str) -> bool {
        let view = view.to_lowercase();
        match &self.squeezed {
            Some(squeezed) => squeeze(&view).contains(squeezed.as_str()),
            None => !self.lowercase.trim().is_empty() && view.contains(&self.lowercase),
        }
    }
}

/// Replaces the console's marks for control characters with the characters.
fn restore_controls(text: &str) -> String {
    let mut parts = text.split(CONTROL_START);
    let mut restored = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let control = part.split_once(CONTROL_END).and_then(|(code, rest)| {
            let character = char::from_u32(u32::from_str_radix(code, 16).ok()?)?;
            Some((character, rest))
        });
        if let Some((character, rest)) = control {
            restored.push(character);
            restored.push_str(rest);
        } else {
            restored.push_str(CONTROL_START);
            restored.push_str(part);
        }
    }
    restored
}

/// Shortens each run of whitespace to one space, and removes the runs on the inner side of brackets.
fn squeeze(text: &str) -> String {
    let mut squeezed = String::with_capacity(text.len());
    for character in text.chars() {
        if !character.is_whitespace() {
            if matches!(character, '}' | ']') && squeezed.ends_with(' ') {
                squeezed.pop();
            }
            squeezed.push(character);
        } else if !squeezed.ends_with([' ', '{', '[']) {
            squeezed.push(' ');
        }
    }
    squeezed
}

/// Adds a space after each colon and comma of JSON, outside its strings.
fn space_json(json: &str, decodes_escapes: bool) -> String {
    let mut spaced = String::with_capacity(json.len());
    let mut rest = json;

    while let Some(character) = rest.chars().next() {
        let length = if character == '"' {
            string_length(rest)
        } else {
            character.len_utf8()
        };
        let (token, after) = rest.split_at(length);
        rest = after;

        if decodes_escapes
            && character == '"'
            && let Ok(text) = serde_json::from_str::<String>(token)
        {
            spaced.extend(["\"", text.as_str(), "\""]);
        } else if matches!(character, ':' | ',') {
            spaced.extend([character, ' ']);
        } else if !character.is_whitespace() {
            spaced.push_str(token);
        }
    }
    spaced
}

/// Returns the length of the JSON string at the start of `json`, with its quotes.
fn string_length(json: &str) -> usize {
    let mut is_escaped = false;
    for (index, byte) in json.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return index + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use super::SearchText;

    const BODY: &str = r#"{"order":17,"tags":["a","b"],"city":"M\u00fcnchen","note":"x:y \"z\""}"#;

    #[test]
    fn json_matches_as_it_is_shown() {
        for text in [
            r#""order":17"#,
            r#""Order": 17"#,
            "{\n  \"order\": 17,\n  \"tags\": [\n    \"a\",\n    \"b\"\n  ],",
            r#""tags": ["a", "b"]"#,
            r#""city": "M\u00fcnchen""#,
            r#""city": "München""#,
            "MÜNCHEN",
            r#"y "z""#,
        ] {
            assert!(SearchText::new(text).is_in(BODY), "{text}");
        }
    }

    #[test]
    fn layout_does_not_make_other_texts_match() {
        for text in [r#""order": 18"#, "x: y", "1 7", "  ", "\n"] {
            assert!(!SearchText::new(text).is_in(BODY), "{text:?}");
        }
    }

    #[test]
    fn lines_match_as_a_search_field_joins_them() {
        for text in ["first second", "first‹U+000D› second"] {
            assert!(SearchText::new(text).is_in("first\r\nsecond"), "{text}");
        }
    }
}
