//! User and system attributes of a message: validation and MD5 digest.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use md5::{Digest, Md5};
use queue_core::content::{Attribute, AttributeValue};
use serde::Deserialize;
use types::{limits, message_text};
use wire::{Pairs, Text};

use crate::ApiError;

/// Base64 decoder that accepts input without padding, because some clients omit the padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The only system attribute that a client can send.
const TRACE_HEADER: &str = "AWSTraceHeader";
/// Allowed absolute values of a non-zero Number attribute.
const NUMBER_MAGNITUDES: std::ops::RangeInclusive<f64> = 1e-128..=1e126;

/// Maximum number of significant digits in a Number.
const NUMBER_DIGITS_MAX: usize = 38;

/// An attribute's value as a client sends it.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AttributeInput<'a> {
    #[serde(borrow)]
    pub data_type: Option<Text<'a>>,
    #[serde(borrow)]
    pub string_value: Option<Text<'a>>,
    #[serde(borrow)]
    pub binary_value: Option<Text<'a>>,
}

/// A validated attribute.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckedAttribute<'a> {
    pub(super) name: Text<'a>,
    data_type: Text<'a>,
    value: Value<'a>,
    /// The value in plain decimal notation, if the value is a number that was sent with an exponent.
    plain: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
enum Value<'a> {
    Text(Text<'a>),
    Binary(Vec<u8>),
}

/// The prefix of an attribute's data type, before any custom label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BaseType {
    String,
    Number,
    Binary,
}

impl CheckedAttribute<'_> {
    /// Returns the attribute in the form that is stored.
    pub(super) fn as_stored(&self) -> Attribute<'_> {
        let given = self.as_attribute();
        match &self.plain {
            Some(plain) => Attribute {
                value: AttributeValue::Text(plain),
                ..given
            },
            None => given,
        }
    }

    /// Returns the attribute as the client sent it.
    pub fn as_attribute(&self) -> Attribute<'_> {
        Attribute {
            name: &self.name,
            data_type: &self.data_type,
            value: match &self.value {
                Value::Text(text) => AttributeValue::Text(text),
                Value::Binary(bytes) => AttributeValue::Binary(bytes),
            },
        }
    }

    /// Returns the value of a String or Number.
    pub(super) fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            Value::Binary(_) => None,
        }
    }

    /// Returns the number of bytes that the attribute adds to a message's size.
    pub fn size(&self) -> usize {
        let value = match &self.value {
            Value::Text(text) => text.len(),
            Value::Binary(bytes) => bytes.len(),
        };
        self.name.len() + self.data_type.len() + value
    }
}

/// Checks user attributes.
pub(super) fn check_user<'a>(
    attributes: Pairs<'a, AttributeInput<'a>>,
) -> Result<Vec<CheckedAttribute<'a>>, ApiError> {
    if attributes.0.len() > limits::MESSAGE_ATTRIBUTES_MAX {
        return Err(ApiError::InvalidParameterValue(format!(
            "Number of message attributes [{}] exceeds the allowed maximum [{}].",
            attributes.0.len(),
            limits::MESSAGE_ATTRIBUTES_MAX
        )));
    }

    let mut checked: Vec<CheckedAttribute<'a>> = Vec::with_capacity(attributes.0.len());
    for (name, input) in attributes.0 {
        check_name(&name)?;
        if checked.iter().any(|earlier| earlier.name == name) {
            return Err(invalid(format!(
                "Message (user) attribute name '{}' is given twice.",
                &*name
            )));
        }
        checked.push(check(name, input, "Message (user)")?);
    }

    Ok(checked)
}

/// Checks system attributes and returns the trace header, if it is given.
pub(super) fn check_system<'a>(
    attributes: Pairs<'a, AttributeInput<'a>>,
) -> Result<Option<CheckedAttribute<'a>>, ApiError> {
    let mut trace_header = None;
    for (name, input) in attributes.0 {
        if name.as_str() != TRACE_HEADER {
            return Err(invalid(format!(
                "Message system attribute name '{}' is invalid.",
                &*name
            )));
        }
        trace_header = Some(check(name, input, "Message system")?);
    }

    Ok(trace_header)
}

/// Returns the MD5 digest of attributes as SQS computes it, or `None` if there are no attributes.
///
/// The attributes are sorted by name. Each contributes its name, its data type, one byte for the kind of value, and its
/// value. The name, data type and value are each prefixed with their length.
pub fn attributes_md5<'a>(attributes: impl IntoIterator<Item = Attribute<'a>>) -> Option<[u8; 16]> {
    let mut sorted: Vec<Attribute<'a>> = attributes.into_iter().collect();
    if sorted.is_empty() {
        return None;
    }
    sorted.sort_unstable_by_key(|attribute| attribute.name);

    let mut md5 = Md5::new();
    for attribute in &sorted {
        add_block(&mut md5, attribute.name.as_bytes());
        add_block(&mut md5, attribute.data_type.as_bytes());
        let (kind, value) = match attribute.value {
            AttributeValue::Text(text) => (1, text.as_bytes()),
            AttributeValue::Binary(bytes) => (2, bytes),
        };
        md5.update([kind]);
        add_block(&mut md5, value);
    }

    Some(md5.finalize().into())
}

fn add_block(md5: &mut Md5, block: &[u8]) {
    let length = u32::try_from(block.len()).expect("a request is bounded far below 4 GiB");
    md5.update(length.to_be_bytes());
    md5.update(block);
}

/// Checks the name of a user attribute.
fn check_name(name: &str) -> Result<(), ApiError> {
    message_text::check_attribute_name(name).map_err(invalid)
}

/// Validates an attribute. `owner` is the prefix for error messages, such as `Message (user)`.
pub fn check<'a>(
    name: Text<'a>,
    input: AttributeInput<'a>,
    owner: &str,
) -> Result<CheckedAttribute<'a>, ApiError> {
    let data_type = input.data_type.filter(|data_type| !data_type.is_empty());
    let data_type = data_type.ok_or_else(|| {
        invalid(format!(
            "The message attribute '{}' must contain non-empty message attribute type.",
            &*name
        ))
    })?;
    if data_type.len() > limits::MESSAGE_ATTRIBUTE_NAME_BYTES_MAX {
        return Err(invalid(format!(
            "{owner} attribute type must be shorter than {} bytes.",
            limits::MESSAGE_ATTRIBUTE_NAME_BYTES_MAX
        )));
    }

    let base = base_type(&data_type).ok_or_else(|| {
        invalid(format!(
            "The type of message (user) attribute '{}' is invalid. You must use only the following supported type prefixes: \
             Binary, Number, String.",
            &*name
        ))
    })?;

    let (value, field, has_other) = match base {
        BaseType::String | BaseType::Number => {
            let text = input.string_value.filter(|text| !text.is_empty());
            (text.map(Value::Text), "String", input.binary_value.is_some())
        }
        BaseType::Binary => {
            let bytes = input.binary_value.map(|text| binary(&name, &text)).transpose()?;
            let bytes = bytes.filter(|bytes| !bytes.is_empty());
            (bytes.map(Value::Binary), "Binary", input.string_value.is_some())
        }
    };

    let value = value.ok_or_else(|| {
        invalid(if has_other {
            let prefix = data_type.split('.').next().unwrap_or_default();
            format!(
                "{owner} attribute '{}' with type '{prefix}' must use field '{field}'.",
                &*name
            )
        } else {
            format!(
                "{owner} attribute '{}' must contain a non-empty value of type '{}'.",
                &*name, &*data_type
            )
        })
    })?;

    let plain = match &value {
        Value::Text(text) => check_text(&name, text, base)?,
        Value::Binary(_) => None,
    };
    Ok(CheckedAttribute {
        name,
        data_type,
        value,
        plain,
    })
}

/// Returns the base type of a data type. A custom label may follow the base type after a dot.
fn base_type(data_type: &str) -> Option<BaseType> {
    let (prefix, label) = data_type.split_once('.').unwrap_or((data_type, "none"));
    if label.is_empty() || !message_text::are_allowed(label) {
        return None;
    }
    match prefix {
        "String" => Some(BaseType::String),
        "Number" => Some(BaseType::Number),
        "Binary" => Some(BaseType::Binary),
        _ => None,
    }
}

fn binary(name: &str, text: &str) -> Result<Vec<u8>, ApiError> {
    BASE64.decode(text).map_err(|_| {
        invalid(format!(
            "The value of the message attribute '{name}' is not valid base64."
        ))
    })
}

/// Validates a String or Number value. For a number with an exponent, returns the plain decimal form, which AWS stores.
fn check_text(name: &str, text: &str, base: BaseType) -> Result<Option<String>, ApiError> {
    if !message_text::are_allowed(text) {
        return Err(invalid(format!(
            "Invalid characters found in the value of the message attribute '{name}'. {}",
            "Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF"
        )));
    }

    if base != BaseType::Number {
        return Ok(None);
    }
    if !is_number(text) {
        return Err(invalid(format!(
            "Can't cast the value of message (user) attribute '{name}' to a number."
        )));
    }

    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, ""));
    let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
    if digits.trim_matches('0').len() > NUMBER_DIGITS_MAX {
        return Err(invalid(format!(
            "Message (user) attribute '{name}' number value [{text}] must contain fewer than {NUMBER_DIGITS_MAX} precision digits."
        )));
    }

    Ok(exponent
        .parse()
        .ok()
        .map(|exponent| without_exponent(mantissa, exponent)))
}

/// Formats a number in plain decimal notation. The caller has checked the SQS bounds, which limit the output's length
/// regardless of how many zeros the input has.
fn without_exponent(mantissa: &str, exponent: i32) -> String {
    let (sign, mantissa) = match mantissa.strip_prefix('-') {
        Some(mantissa) => ("-", mantissa),
        None => ("", mantissa.trim_start_matches('+')),
    };

    let (whole, part) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, part].concat();
    let led = all.trim_start_matches('0');
    let digits = led.trim_end_matches('0');
    if digits.is_empty() {
        return "0".to_owned();
    }

    let zeros = |count: usize| "0".repeat(count);
    // Number of digits before the decimal point. A negative value counts the zeros right after the point.
    let point = whole.len() as i64 - (all.len() - led.len()) as i64 + i64::from(exponent);
    let behind = usize::try_from(-point).unwrap_or_default();
    match usize::try_from(point) {
        Ok(before @ 1..) if before < digits.len() => {
            let (whole, part) = digits.split_at(before);
            format!("{sign}{whole}.{part}")
        }
        Ok(before @ 1..) => format!("{sign}{digits}{}", zeros(before - digits.len())),
        Ok(0) | Err(_) => format!("{sign}0.{}{digits}", zeros(behind)),
    }
}

/// Returns whether a text is a decimal number within the bounds of SQS.
fn is_number(text: &str) -> bool {
    // `f64` also parses words such as `inf` and `nan`, so restrict the characters.
    let has_number_characters = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || matches!(byte, b'+' | b'-' | b'.' | b'e' | b'E'));
    // A number that underflows also parses as 0, so detect a true zero from the digits.
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let is_zero = !mantissa.bytes().any(|byte| matches!(byte, b'1'..=b'9'));
    let is_in_bounds = |number: f64| is_zero || NUMBER_MAGNITUDES.contains(&number.abs());
    has_number_characters && text.parse().is_ok_and(is_in_bounds)
}

fn invalid(text: String) -> ApiError {
    ApiError::InvalidParameterValue(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input<'a>(data_type: &'a str, string: Option<&'a str>, binary: Option<&'a str>) -> AttributeInput<'a> {
        AttributeInput {
            data_type: Some(Text::from(data_type)),
            string_value: string.map(Text::from),
            binary_value: binary.map(Text::from),
        }
    }

    fn check(name: &str, value: AttributeInput<'_>, expected: Result<(), &str>) {
        let result = check_user(Pairs(vec![(Text::from(name), value)]));
        match (result, expected) {
            (Ok(_), Ok(())) => {}
            (Err(ApiError::InvalidParameterValue(text)), Err(part)) => {
                assert!(text.contains(part), "{name}: {text}");
            }
            (result, expected) => panic!("{name}: {result:?} instead of {expected:?}"),
        }
    }

    #[test]
    fn names_follow_the_recorded_rules() {
        let text = || input("String", Some("v"), None);
        let longest = "a".repeat(256);
        for name in ["a", "ø-ß_ä.9", "AWSx", "Amazon", "aws", &longest] {
            check(name, text(), Ok(()));
        }
        let too_long = "a".repeat(257);
        for (name, part) in [
            ("", "non-empty"),
            ("AWS.x", "reserved"),
            ("aMaZoN.x", "reserved"),
            (".a", "must not begin"),
            ("a.", "must not end"),
            ("a..b", "successive"),
            ("a b", "'#x20'"),
            ("a!", "'#x21'"),
            ("§", "'#xA7'"),
            (too_long.as_str(), "shorter than 256"),
        ] {
            check(name, text(), Err(part));
        }
    }

    #[test]
    #[allow(clippy::too_many_lines, reason = "a list of cases")]
    fn types_and_values_follow_the_recorded_rules() {
        check("a", input("String.label", Some("v"), None), Ok(()));
        check("a", input("Number.java.lang.Long", Some("-1.5e10"), None), Ok(()));
        check("a", input("Binary", None, Some("AAEC/w==")), Ok(()));
        check("a", input("Binary", None, Some("AAEC/w")), Ok(()));
        let long_label = format!("Number.{}", "x".repeat(256));
        check(
            "a",
            input(&long_label, Some("1"), None),
            Err("shorter than 256 bytes"),
        );
        for data_type in ["Foo", "string", "StringX", "Invalid", "String.\0", "Number."] {
            check(
                "a",
                input(data_type, Some("1"), None),
                Err("supported type prefixes"),
            );
        }
        check(
            "a",
            input("", Some("1"), None),
            Err("non-empty message attribute type"),
        );
        let empty = "must contain a non-empty value of type 'String'.";
        check("a", input("String", Some(""), None), Err(empty));
        check("a", input("String.x", None, None), Err("of type 'String.x'."));
        let wrong_field = |kind, field| format!("'a' with type '{kind}' must use field '{field}'.");
        for (data_type, string, binary, kind, field) in [
            ("String", None, Some("AA=="), "String", "String"),
            ("Number.x", None, Some("AA=="), "Number", "String"),
            ("Binary", Some("x"), None, "Binary", "Binary"),
        ] {
            check(
                "a",
                input(data_type, string, binary),
                Err(&wrong_field(kind, field)),
            );
        }
        check(
            "a",
            input("Binary", None, Some("")),
            Err("value of type 'Binary'"),
        );
        check("a", input("Binary", None, Some("%%")), Err("base64"));
        check("a", input("String", Some("a\0"), None), Err("Invalid characters"));
        for number in [
            "abc",
            "1e999",
            "inf",
            "nan",
            "1e127",
            "1e-300",
            "1e-2147483648",
            "--1",
            "1 ",
            "0x1",
            ".",
        ] {
            check("a", input("Number", Some(number), None), Err("Can't cast"));
        }
        for number in [
            "0",
            "-0",
            "1e126",
            "1e-128",
            "+3",
            "12345678901234567890",
            &"4".repeat(38),
        ] {
            check("a", input("Number", Some(number), None), Ok(()));
        }
        check(
            "a",
            input("Number", Some(&"4".repeat(39)), None),
            Err("38 precision digits"),
        );
    }

    #[test]
    fn a_number_is_kept_without_its_exponent() {
        for (given, kept) in [
            ("1e3", Some("1000")),
            ("-1.50E2", Some("-150")),
            ("+12.5e-3", Some("0.0125")),
            ("1234.5e1", Some("12345")),
            ("12.345e1", Some("123.45")),
            ("0e999999999", Some("0")),
            ("0.000001", None),
            ("007", None),
        ] {
            let plain = check_text("a", given, BaseType::Number).unwrap();
            assert_eq!(plain.as_deref(), kept, "{given}");
        }
        let zeros = |count| "0".repeat(count);
        let padded = format!("{}1.5{}e-{}1", zeros(500_000), zeros(400_000), zeros(9));
        let plain = check_text("a", &padded, BaseType::Number).unwrap();
        assert_eq!(plain.as_deref(), Some("0.15"));
        let longest = check_text("a", "1e126", BaseType::Number).unwrap();
        assert_eq!(longest.map(|text| text.len()), Some(127));
    }

    #[test]
    fn eleven_attributes_and_repeated_names_are_refused() {
        let many = |count: u32| {
            let names: Vec<String> = (0..count).map(|at| format!("n{at}")).collect();
            let pairs = names
                .iter()
                .map(|name| (Text::from(name.as_str()), input("String", Some("v"), None)));
            check_user(Pairs(pairs.collect())).map(|checked| checked.len())
        };
        assert_eq!(many(10), Ok(10));
        assert_eq!(
            many(11),
            Err(invalid(
                "Number of message attributes [11] exceeds the allowed maximum [10].".to_owned()
            ))
        );
        let twice = Pairs(vec![
            (Text::from("n"), input("String", Some("v"), None)),
            (Text::from("n"), input("String", Some("v"), None)),
        ]);
        assert!(check_user(twice).is_err());
    }

    #[test]
    fn the_digest_of_attributes_is_that_of_sqs() {
        let attribute = |name, data_type, value| Attribute {
            name,
            data_type,
            value,
        };
        let check = |attributes: &[Attribute<'_>], expected: &str| {
            let digest = attributes_md5(attributes.iter().copied()).unwrap();
            let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, expected);
        };
        let color = attribute("color", "String", AttributeValue::Text("red"));
        let number = attribute("n", "Number", AttributeValue::Text("42"));
        check(&[color], "20ca9041878c8c65d5a4bf6eaf446c21");
        check(&[number, color], "31833069ae184730205fedd825b226c3");
        check(
            &[attribute(
                "raw",
                "Binary",
                AttributeValue::Binary(&[0, 1, 2, 0xff]),
            )],
            "04d2a89dc1acf658087f7d04c2bb86d6",
        );
        let trace = "Root=1-00000000-000000000000000000000000";
        check(
            &[attribute(TRACE_HEADER, "String", AttributeValue::Text(trace))],
            "3a2447bcae6b3fa21454fda5f91cccfe",
        );
        assert_eq!(attributes_md5([]), None);
    }

    #[test]
    fn the_trace_header_is_the_only_system_attribute() {
        let check = |name: &str, value: AttributeInput<'_>, is_valid: bool| {
            let result = check_system(Pairs(vec![(Text::from(name), value)]));
            assert_eq!(result.is_ok(), is_valid, "{name}");
        };
        check(TRACE_HEADER, input("String", Some("Root=1"), None), true);
        // It is dropped later.
        check(TRACE_HEADER, input("Number", Some("1"), None), true);
        check(TRACE_HEADER, input("String", Some(""), None), false);
        check("Other", input("String", Some("x"), None), false);
    }
}
