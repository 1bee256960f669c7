//! The reference pages that are made from the table of plain HTTP calls.

#[test]
fn the_pages_are_up_to_date() {
    for (name, page) in [
        ("jobs", sqs_api::jobs_reference()),
        ("rest", sqs_api::rest_reference()),
    ] {
        let path = format!("{}/../../docs/reference/{name}.md", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            std::fs::write(&path, &page).unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(written == page, "run with UPDATE_REFERENCE=1 to write {path}");
    }
}
