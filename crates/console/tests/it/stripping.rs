//! What the build drops from scripts and style sheets, and what it leaves.

#[path = "../../build/squeeze.rs"]
mod squeeze;
#[path = "../../build/strip.rs"]
mod strip;
#[path = "../../build/words.rs"]
mod words;

pub(crate) use squeeze::{squeeze_script, squeeze_style};
pub(crate) use strip::strip;
pub(crate) use words::{ShortKeys, join_words};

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

#[test]
fn blanks_go_from_between_tokens_and_stay_in_literals() {
    for (source, expected) in [
        (
            "const a = b ? { c: 1 } : d;\nreturn a",
            "let a=b?{c:1}:d\nreturn a",
        ),
        ("f((a) => (b) => 1, async (c) => 2)", "f(a=>b=>1,async(c)=>2)"),
        ("() => (a, b) => (c = d(e)) => 1", "()=>(a,b)=>(c=d(e))=>1"),
        ("a;\n(b);\n[c];\n`d`; e;\n", "a;\n(b);\n[c];\n`d`;e\n"),
        (
            "[a.const + myconst ,\n`const b`,\n]",
            "[a.const+myconst,\n`const b`\n]",
        ),
        ("a + +b - -c / d / e", "a+ +b- -c/d/e"),
        (r#"f("a \" , b", 'c " d')"#, r#"f("a \" , b",'c " d')"#),
        (
            "`a , ${f({ b: `c , ${d} ` }, 1)} , $ e`",
            "`a , ${f({b:`c , ${d} `},1)} , $ e`",
        ),
        (
            r#"f(/[ /"] \/ , /g, 1); return / a/"#,
            r#"f(/[ /"] \/ , /g,1);return/ a/"#,
        ),
    ] {
        assert_eq!(squeeze_script(source), expected);
    }
    assert_eq!(
        squeeze_style(r#"a :is(b, c) > d { top: calc(1px - 2px); content: ", "; }"#),
        r#"a :is(b,c)>d{top:calc(1px - 2px);content:", "}"#
    );
}

#[test]
fn the_subjects_of_a_language_become_one_object() {
    let subjects = [
        "export default {\n  // Units\n  a: \"{n} day\",\n  b: {\n    c: \"one\\ntwo\",\n  },\n};\n",
        "/** @type {Words} */\nexport default {\n  d: [\"B\"],\n};\n",
    ];
    let squeezed = subjects.iter().map(|subject| squeeze_script(&strip(subject)));
    assert_eq!(
        join_words(squeezed),
        "export default{a:\"{n} day\",b:{c:\"one\\ntwo\"},d:[\"B\"]}\n"
    );
}

#[test]
fn only_the_outermost_keys_with_a_capital_get_short_names() {
    let words = "{\n  newKey: \"newKey\",\n  run: 1,\n  newKeys: {\n    newKey: 2,\n  },\n}";
    let keys = ShortKeys::new(&[words.to_owned()]);
    assert_eq!(
        keys.in_words(words),
        "{\n  Aa: \"newKey\",\n  run: 1,\n  Ab: {\n    newKey: 2,\n  },\n}"
    );
    assert_eq!(
        keys.in_script("newKey(w.newKey, row.newKey, w.run, { ...w.newKeys }, w.newKeys.newKey)"),
        "newKey(w.Aa, row.newKey, w.run, { ...w.Ab }, w.Ab.newKey)"
    );
}
