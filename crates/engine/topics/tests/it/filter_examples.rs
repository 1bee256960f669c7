//! What each operator and each scope lets through. A line is `rule | what passes | what does not`.

use queue_core::content::{Attribute, AttributeValue};
use serde_json::Value;
use topics::{Candidate, Filter, Scope};

/// Lists of a key, and values of it; `-` is a missing key.
const OPERATORS: &str = r#"
"a","b" | "a" "\u0062" ["x","b"] | "A" "ab" [] -
5 | 5 5.0 0.5e1 [1,5] | "5" 6 -
1234567890123456789 | 1234567890123456789 | 1234567890123456790 -
-9007199254740993,1e18 | -9007199254740993 1000000000000000000 | -9007199254740992 1000000000000000001 -
{"anything-but":18446744073709551615} | 18446744073709551614 | 18446744073709551615 -
{"numeric":["=",9007199254740993]} | 9007199254740993 | 9007199254740992 -
true,null | true null | false "true" "null" -
{"prefix":"1a"} | "1a" "1ab" | "1" 1 "x1a" -
{"suffix":".png"} | "a.png" | "a.PNG" ".pngx" -
{"equals-ignore-case":"Äb"} | "äB" "Äb" | "ab" "äbc" -
{"anything-but":"a"} | "b" 1 ["a","b"] | "a" ["a"] -
{"anything-but":[1,2]} | 3 "1" | 1 2.0 [1,2] -
{"anything-but":{"prefix":"a"}} | "ba" ["ab","b"] | "ab" -
{"exactly":"a"} | "a" | "A" "ab" -
{"wildcard":"*-west-*"} | "us-west-2" "eu-west-1" "-west-" | "US-WEST-2" "us-east-1" "west-" -
{"wildcard":"order-*-eu"} | "order-7-eu" "order--eu" ["x","order-é-eu"] | "order-7-us" "order-eu" "xorder-7-eu" -
{"wildcard":"*"} | "" "a" | 1 true null [] -
{"wildcard":"a"} | "a" | "aa" "" -
{"wildcard":"a*ab*b*b"} | "aabbb" "axaabxbxb" | "abbb" "aabb" -
{"wildcard":"a\\*\\\\*?"} | "a*\\?" "a*\\x?" | "ax\\?" "a*\\x" -
{"wildcard":"\\**"} | "*" "*a" | "a*" -
{"prefix":{"equals-ignore-case":"Äb"}} | "äB" "ÄBc" | "ä" "xäb" 1 -
{"suffix":{"equals-ignore-case":".PNG"}} | "a.png" ".Png" | "png" ".pngx" -
{"anything-but":{"wildcard":"*.a"}} | "x.b" "x.A" 1 ["x.a","y"] | "x.a" [".a"] -
{"anything-but":{"wildcard":["*.a","b*"]}} | "ab" | "x.a" "bx" -
{"anything-but":{"suffix":".a"}} | ".ab" | "x.a" -
{"anything-but":{"suffix":["a","b"]}} | "abc" | "xa" ["xa","xb"] -
{"anything-but":{"prefix":["a","b"]}} | "cab" | "ax" "bx" -
{"anything-but":{"equals-ignore-case":"a"}} | "ab" | "A" "a" -
{"anything-but":{"equals-ignore-case":["a","B"]}} | "c" | "A" "b" -
{"numeric":["=",301.5]} | 3.015e2 | 301 "301.5" -
{"numeric":["<",0]} | -0.1 | 0 -
{"numeric":[">=",0]} | 0 1e9 | -1 -
{"numeric":[">",0,"<=",5]} | 0.1 5 | 0 5.1 [-1,6] -
{"exists":true} | "a" 0 false | [] -
{"exists":false} | [] - | "a" 0
{"cidr":"10.0.0.0/24"} | "10.0.0.0" "10.0.0.255" | "10.0.1.0" "::1" "x" 10 -
{"cidr":"2001:db8::/32"} | "2001:DB8::1" | "2001:db9::" "10.0.0.1" -
"#;

/// Policies and bodies.
const BODIES: &str = r#"
{"a":[1],"b":[2]} | {"a":1,"b":2,"c":3} | {"a":1} {"a":2,"b":1}
{"a":[{"exists":false}]} | {} {"a":{"b":1}} | text 1 null [{}] { {}x
{"a":{"b":[1]}} | {"a":{"b":1}} {"a.b":1} {"a":[[{"b":[[0],[1]]}]]} | {"b":1} {"a":1} {"a":"{\"b\":1}"}
{"a.b":[1],"a":{"c":[2]}} | {"a":{"b":1},"a.c":2} {"a":[{},{"b":1,"c":2}]} | {"a":[{"b":1},{"c":2}]}
{"a.b":[1],"$or":[{"a.c":[2]},{"d":[3]}]} | {"a":{"b":1,"c":2}} {"a.b":1,"d":3} | {"d":3} {"a":[{"b":1},{"c":2}]}
{"$or":[{"prefix":"a"},{"prefix":"b"}]} | {"$or":"ax"} | {"prefix":"a"}
{"$or":[{"wildcard":"a*"},{"wildcard":"*b"}]} | {"$or":"ax"} | {"wildcard":"a*"}
{"$or":[{"wildcard":["a"]},{"exactly":["b"]}]} | {"wildcard":"a"} {"exactly":"b"} | {"$or":"a"}
{"a":["],["]} | {"a":["[","],["]} | {"a":[[],[]]}
"#;

fn cases(table: &str) -> impl Iterator<Item = (&str, &str, bool)> {
    table.trim().lines().flat_map(|line| {
        let [rule, passing, failing] = line.split(" | ").collect::<Vec<_>>().try_into().unwrap();
        [(passing, true), (failing, false)]
            .into_iter()
            .flat_map(move |(inputs, passes)| inputs.split(' ').map(move |input| (rule, input, passes)))
    })
}

pub(crate) fn passes_as_body(policy: &str, body: &str) -> bool {
    Filter::parse(policy, Scope::MessageBody)
        .unwrap()
        .matches(&Candidate::new(body, &[]))
        .unwrap()
}

/// Makes an attribute of each member of a flat object.
pub(crate) fn passes_as_attributes(policy: &str, object: &Value) -> bool {
    let typed: Vec<_> = object
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| match value {
            Value::String(text) => (name, "String", text.clone()),
            Value::Number(_) => (name, "Number", value.to_string()),
            Value::Array(_) => (name, "String.Array", value.to_string()),
            Value::Null | Value::Bool(_) | Value::Object(_) => (name, "String.Array", format!("[{value}]")),
        })
        .collect();
    let attributes: Vec<_> = typed
        .iter()
        .map(|(name, data_type, text)| Attribute {
            name,
            data_type,
            value: AttributeValue::Text(text),
        })
        .collect();
    Filter::parse(policy, Scope::MessageAttributes)
        .unwrap()
        .matches(&Candidate::new("", &attributes))
        .unwrap()
}

#[test]
fn every_operator_works_in_both_scopes() {
    for (list, value, passes) in cases(OPERATORS) {
        let policy = format!(r#"{{"k":[{list}]}}"#);
        let body = if value == "-" {
            "{}".to_owned()
        } else {
            format!(r#"{{"k":{value}}}"#)
        };
        assert_eq!(passes_as_body(&policy, &body), passes, "{policy} {body}");
        assert_eq!(
            passes_as_attributes(&policy, &body.parse().unwrap()),
            passes,
            "{policy} {body}"
        );
    }
}

#[test]
fn bodies_are_searched_through_objects_dots_and_arrays() {
    for (policy, body, passes) in cases(BODIES) {
        assert_eq!(passes_as_body(policy, body), passes, "{policy} {body}");
    }
    assert!(passes_as_body("{}", "an empty policy is no filter"));
}

#[test]
fn a_scope_sees_only_its_own_part_and_no_binary_attribute() {
    let attributes = [
        Attribute {
            name: "z.text",
            data_type: "String",
            value: AttributeValue::Text("x"),
        },
        Attribute {
            name: "binary",
            data_type: "Binary",
            value: AttributeValue::Binary(b"x"),
        },
        Attribute {
            name: "a",
            data_type: "String.custom",
            value: AttributeValue::Text("x"),
        },
    ];
    let message = Candidate::new(r#"{"body":"x"}"#, &attributes);
    for (scope, missing) in [
        (
            Scope::MessageAttributes,
            "binary is a Binary attribute, which filters ignore; no attribute body, but the body has it",
        ),
        (
            Scope::MessageBody,
            "no field a in the body, but the attributes have it; no field binary in the body, but the attributes have it; \
             no field z.text in the body, but the attributes have it",
        ),
    ] {
        let filter =
            Filter::parse(r#"{"a":["x"],"binary":["x"],"body":["x"],"z.text":["x"]}"#, scope).unwrap();
        assert_eq!(filter.refusal(&message), Ok(Some(missing.to_owned())));
    }
}
