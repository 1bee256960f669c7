//! Visits the user-supplied strings ("free texts") in commands and outcomes, so that the strings can be encrypted
//! before a command is journaled, and decrypted for a client.

use std::sync::Arc;

use types::{FreeText, FreeTexts};

use crate::{
    Claim, Command, JobChange, JobTemplate, Part, Schedule, ScheduleStep, Subscription, TopicStep,
    WorkerReport,
};

impl FreeTexts for Command {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        if let Self::Job { call, .. } = self
            && let JobChange::Work(_, step) = &mut call.step
        {
            step.visit_texts(visit);
        } else if let Self::Succeed { success, .. } = self {
            success.result.visit_texts(visit);
        } else if let Self::Workflow { call, .. } = self {
            call.report.retries.visit_texts(visit);
        } else if let Self::Schedule { change, .. } = self
            && let ScheduleStep::Put(definition) = &mut change.step
        {
            Arc::make_mut(definition).job.visit_texts(visit);
        } else if let Self::Topic(change) = self
            && let TopicStep::Subscribe { subscription, .. }
            | TopicStep::SubscribeAndReplay { subscription, .. }
            | TopicStep::Update { subscription, .. } = &mut change.step
        {
            subscription.visit_texts(visit);
        }
    }
}

impl FreeTexts for WorkerReport {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        match self {
            Self::Heartbeat {
                checkpoint, progress, ..
            } => {
                checkpoint.visit_texts(visit);
                progress.visit_texts(visit);
            }
            Self::SetResult(result) => result.visit_texts(visit),
            Self::Succeed(result) => result.visit_texts(visit),
            Self::Fail { failure, detail, .. } => {
                failure.visit_texts(visit);
                detail.visit_texts(visit);
            }
            Self::Snooze { .. } => {}
        }
    }
}

impl FreeTexts for Claim {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        self.job.visit_texts(visit);
    }
}

impl FreeTexts for Part {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        self.error.visit_texts(visit);
    }
}

impl FreeTexts for Schedule {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        Arc::make_mut(&mut self.definition).job.visit_texts(visit);
    }
}

impl FreeTexts for JobTemplate {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        visit(&mut self.body);
        for (name, value) in &mut self.attributes {
            visit(name);
            visit(value);
        }
    }
}

impl FreeTexts for Subscription {
    fn visit_texts(&mut self, visit: &mut dyn FnMut(&mut FreeText)) {
        if self.is_external() {
            visit(&mut self.endpoint);
        }
    }
}
