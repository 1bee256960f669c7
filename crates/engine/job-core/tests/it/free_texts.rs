//! Encrypted texts in a job: the rules carry them unchanged, and count them as their plain texts.

use job_core::limits::ERROR_BYTES_MAX;
use job_core::{
    ErrorDetail, Extras, Failure, FailureClass, Job, JobId, Moment, NewJob, Spec, State, SubmissionSource,
    Word, legacy,
};
use types::{FreeText, FreeTexts, Timestamp, WallTime};

const ATTEMPTS: u16 = 12;

/// Stands in for the cipher: it adds as many bytes, and none of the result is UTF-8.
fn encrypt(texts: &mut dyn FreeTexts) {
    texts.visit_texts(&mut |text| {
        let head = [FreeText::MARKER; FreeText::OVERHEAD_BYTES];
        *text = FreeText::Encrypted(head.into_iter().chain(text.bytes().map(|byte| !byte)).collect());
    });
}

/// Returns a job whose attempts have all failed with the longest message.
fn exhausted(is_encrypted: bool) -> Job {
    let now = Moment {
        at: Timestamp::from_millis(1),
        wall: WallTime::from_millis(1),
        level: legacy::LEVEL_21,
    };
    let spec = Spec {
        id: JobId::known("a"),
        kind: None,
        payload_version: 1,
        digest: [0; 8],
        run_at: None,
    };
    let new = NewJob {
        spec,
        source: None,
        created: None,
        max_attempts: None,
        via: SubmissionSource::Call,
        extras: Extras::default(),
    };
    let mut job = Job::new(new, ATTEMPTS, now);
    for attempt in 0..ATTEMPTS {
        let message = format!("{attempt:ERROR_BYTES_MAX$}");
        let mut failure = Failure::new(FailureClass::Transient, Word::known("boom"), &message[1..]);
        if is_encrypted {
            encrypt(&mut failure);
        }
        job.deliver(true, None, now).unwrap();
        job.fail(failure, None, now).unwrap();
    }
    job
}

#[test]
fn a_job_keeps_the_same_errors_with_and_without_encryption() {
    let mut plain = exhausted(false);
    let encrypted = exhausted(true);
    assert_eq!(
        (plain.state, plain.extras().earlier_errors.len()),
        (State::Quarantined, 3)
    );
    encrypt(&mut plain);
    assert_eq!(plain, encrypted);
    let stored = postcard::to_vec(&encrypted).unwrap();
    assert_eq!(postcard::from_bytes::<Job>(&stored).unwrap(), encrypted);
}

#[test]
fn an_encrypted_error_type_outlasts_its_stack_trace() {
    let mut detail = ErrorDetail::new(Some("ValueError"), Some("line 1")).unwrap();
    encrypt(&mut detail);
    let mut kept = Vec::new();
    let mut expected = FreeText::from("ValueError");
    detail
        .without_stack()
        .visit_texts(&mut |text| kept.push(text.clone()));
    encrypt(&mut expected);
    assert_eq!(kept, [expected, FreeText::default()]);
}

#[test]
fn a_plain_text_is_stored_as_a_string_and_never_taken_for_an_encrypted_one() {
    for text in [
        String::new(),
        "\0".repeat(50),
        "\u{ff}".repeat(50),
        "(encrypted)".to_owned(),
    ] {
        let stored = postcard::to_vec(&text).unwrap();
        let read: FreeText = postcard::from_bytes(&stored).unwrap();
        assert_eq!((read.is_encrypted(), &*read), (false, &*text));
        assert_eq!(postcard::to_vec(&read).unwrap(), stored);
    }
    // Neither UTF-8 nor long enough to be encrypted.
    assert!(postcard::from_bytes::<FreeText>(&[2, FreeText::MARKER, 0]).is_err());
}
