//! A single check of the `doctor` report, and the formatting of the whole report.

use admin_model::findings::{Finding, FindingCode as Code, FindingLevel};
use serde::Serialize;
use serde_json::json;

use crate::diagnosis::findings::runbook;
use crate::diagnosis::sentences::sentence;
use crate::display::output::counted;
use crate::invocation::failure::Failure;

/// The result of one check.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Check {
    check: &'static str,
    pub(super) level: Level,
    pub(super) found: String,
    /// Suggested fix, printed after `try:`.
    next: Option<String>,
    /// Command that prints the runbook, unless `next` is already that command.
    #[serde(skip_serializing_if = "Option::is_none")]
    see: Option<String>,
    /// The codes of the server's findings that this line reports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    codes: Vec<String>,
    /// Server findings, selected by code and node, that this check already reports and that therefore need no line of
    /// their own.
    #[serde(skip)]
    covers: Vec<(Code, Scope)>,
    /// Whether the text output labels this warning as a notice. The JSON output keeps the level `warning`, because
    /// scripts rely on that.
    #[serde(skip)]
    is_notice: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Level {
    Ok,
    Note,
    Warning,
    Failure,
}

impl From<FindingLevel> for Level {
    fn from(level: FindingLevel) -> Self {
        match level {
            FindingLevel::Critical => Self::Failure,
            FindingLevel::Warning | FindingLevel::Held => Self::Warning,
        }
    }
}

/// The node whose findings a check already reports. Findings about other nodes still get their own lines.
#[derive(Debug, Clone)]
pub(super) enum Scope {
    /// The node that `doctor` connected to. Also matches findings that name no node.
    Probed,
    Node(String),
}

impl Check {
    pub(super) fn ok(check: &'static str, found: impl Into<String>) -> Self {
        Self {
            check,
            level: Level::Ok,
            found: found.into(),
            next: None,
            see: None,
            codes: Vec::new(),
            covers: Vec::new(),
            is_notice: false,
        }
    }

    pub(super) fn warning(check: &'static str, found: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            level: Level::Warning,
            next: Some(next.into()),
            ..Self::ok(check, found)
        }
    }

    pub(super) fn failure(check: &'static str, failure: &Failure) -> Self {
        Self {
            level: Level::Failure,
            next: Some(failure.hint.clone()),
            ..Self::ok(check, format!("{}: {}", failure.what, failure.cause))
        }
    }

    pub(super) fn failed(check: &'static str, found: impl Into<String>, next: impl Into<String>) -> Self {
        Self::warning(check, found, next).at(Level::Failure)
    }

    /// Converts a server finding to a failure if the finding is critical, and otherwise to a warning.
    pub(super) fn from_finding(finding: &Finding) -> Self {
        let name = match finding.known_code().entry().check {
            Some(name) => name,
            None if finding.subject.shard.is_some() => "shards",
            None if finding.numbers.resource.is_some() => "resources",
            None if finding.subject.queue.is_some() => "queues",
            None if finding.subject.account.is_some() => "accounts",
            None => "nodes",
        };

        let next = finding.remedy.clone().unwrap_or_else(|| runbook(finding));
        Self {
            see: finding.remedy.is_some().then(|| runbook(finding)),
            codes: vec![finding.code.clone()],
            is_notice: finding.level == FindingLevel::Held,
            ..Self::warning(name, sentence(finding), next).at(Level::from(finding.level))
        }
    }

    pub(super) fn at(self, level: Level) -> Self {
        Self { level, ..self }
    }

    /// Marks the server findings with these `codes` and `scope` as already reported by this check, so that `absorb`
    /// merges them. Does nothing if the check passed.
    pub(super) fn covering(mut self, codes: &[Code], scope: &Scope) -> Self {
        if self.level != Level::Ok {
            self.covers
                .extend(codes.iter().map(|code| (*code, scope.clone())));
        }
        self
    }

    /// Merges `finding` into this check if the check covers the finding's code and subject. Returns whether the finding
    /// is covered.
    pub(super) fn absorb(&mut self, finding: &Finding, probed_node: Option<&str>) -> bool {
        let node = finding.subject.node.as_deref();
        let is_meant = |scope: &Scope| match scope {
            Scope::Probed => node.is_none() || node == probed_node,
            Scope::Node(name) => node == Some(name.as_str()),
        };

        // A total above 1 means that the finding stands for several similar findings. This check does not cover them
        // all, so the finding keeps its own line.
        let is_same = finding.total <= 1
            && self
                .covers
                .iter()
                .any(|(code, scope)| *code == finding.known_code() && is_meant(scope));

        if is_same && finding.level == FindingLevel::Critical {
            self.level = Level::Failure;
        }
        if is_same && !self.codes.contains(&finding.code) {
            self.is_notice = finding.level == FindingLevel::Held && (self.is_notice || self.codes.is_empty());
            self.codes.push(finding.code.clone());
            self.see = Some(runbook(finding)).filter(|see| self.next.as_ref() != Some(see));
        }
        is_same
    }
}

pub(super) fn written(checks: &[Check], as_json: bool) -> String {
    let count = |level: Level| checks.iter().filter(|check| check.level == level).count();
    let failures = count(Level::Failure);
    let warnings = count(Level::Warning);
    if as_json {
        let document = json!({
            "schema": "holdfast.doctor/v1", "findings": checks, "failures": failures, "warnings": warnings,
        });
        return format!("{document}\n");
    }

    let line = |check: &Check| {
        let sign = match check.level {
            Level::Ok => "ok     ",
            Level::Note => "note   ",
            Level::Warning if check.is_notice => "notice ",
            Level::Warning => "warning",
            Level::Failure => "FAILED ",
        };
        let next = check.next.as_ref();
        let next = next.map_or_else(String::new, |next| format!("         try: {next}\n"));
        let see = check
            .see
            .as_ref()
            .map_or_else(String::new, |see| format!("         see: {see}\n"));
        format!("{sign}  {}\n{next}{see}", check.found)
    };

    let lines: String = checks.iter().map(line).collect();

    let is_notice = |check: &&Check| check.level == Level::Warning && check.is_notice;
    let (warnings, notices) = match checks.iter().filter(is_notice).count() {
        0 => (warnings, String::new()),
        notices => (warnings - notices, counted(notices, "notice") + ", "),
    };

    format!(
        "{lines}{failures} failed, {warnings} warning{}, {notices}{} ok\n",
        if warnings == 1 { "" } else { "s" },
        count(Level::Ok)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_say_what_to_do() {
        let checks = [
            Check::ok("server", "it answers"),
            Check::warning("aws", "old", "use another"),
        ];
        assert_eq!(
            written(&checks, false),
            "ok       it answers\nwarning  old\n         try: use another\n0 failed, 1 warning, 1 ok\n"
        );
        assert_eq!(
            written(&checks, true),
            "{\"failures\":0,\"findings\":[{\"check\":\"server\",\"found\":\"it answers\",\"level\":\"ok\",\"next\":null},\
             {\"check\":\"aws\",\"found\":\"old\",\"level\":\"warning\",\"next\":\"use another\"}],\
             \"schema\":\"holdfast.doctor/v1\",\"warnings\":1}\n"
        );
    }

    #[test]
    fn a_critical_finding_fails_its_own_check_or_the_probe_that_absorbs_it() {
        for (level, expected) in [
            (FindingLevel::Critical, Level::Failure),
            (FindingLevel::Warning, Level::Warning),
            (FindingLevel::Held, Level::Warning),
        ] {
            let finding = Finding {
                code: "node_down".to_owned(),
                level,
                ..Finding::default()
            };
            assert_eq!(Check::from_finding(&finding).level, expected);

            let mut probe = Check::warning("ready", "", "").covering(&[Code::NodeDown], &Scope::Probed);
            probe.absorb(&finding, None);
            assert_eq!(probe.level, expected);
        }
    }

    #[test]
    fn a_probe_absorbs_only_the_same_code_about_the_same_node() {
        for (level, code, node, expected) in [
            (Level::Failure, "node_down", "a", true),
            (Level::Failure, "node_down", "b", false),
            (Level::Failure, "memory_low", "a", false),
            (Level::Ok, "node_down", "a", false),
        ] {
            let mut probe = Check::ok("ready", "")
                .at(level)
                .covering(&[Code::NodeDown], &Scope::Probed);
            let mut finding = Finding {
                code: code.to_owned(),
                ..Finding::default()
            };
            finding.subject.node = Some(node.to_owned());
            assert_eq!(probe.absorb(&finding, Some("a")), expected, "{code} {node}");
        }
    }
}
