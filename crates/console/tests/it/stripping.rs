//! What the build drops from scripts and style sheets, and what it leaves.

#[path = "../../build/strip.rs"]
mod strip;

pub(crate) use strip::strip;

#[test]
fn comments_and_indentation_go_and_every_line_keeps_its_number() {
    for (source, expected) in [
        ("// Why.\n  a();\n\n\tb();\n", "\na();\n\nb();\n"),
        (
            "/**\n * What.\n */\nexport const a = 1;\n",
            "\n\n\nexport const a = 1;\n",
        ),
        (
            "const f = (/** @type {A} */ a, /** @type {B} */ b) => a;\n",
            "const f = (a, b) => a;\n",
        ),
        ("  return /** @type {A} */ (a);\n", "return (a);\n"),
        (
            "/* Tables,\n  // and rows */ td { top: 0 }\n",
            "\ntd { top: 0 }\n",
        ),
        ("// A /** in a comment.\na();\n", "\na();\n"),
    ] {
        assert_eq!(strip(source), expected);
    }
}

#[test]
fn what_only_resembles_a_comment_stays() {
    let source =
        "const a = [\"/queues/*/*\", \"http://host\", 2 ** 3, /\\/*/];\n* { margin: 0 }\n\u{a0}text\n";
    assert_eq!(strip(source), source);
}
