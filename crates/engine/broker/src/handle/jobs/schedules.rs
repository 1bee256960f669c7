//! Requests about schedules. Schedules are read at the leader.

use std::sync::atomic::Ordering;

use job_core::Word;
use queue_core::{
    Command, OverdueTick, Schedule, ScheduleAnswer, ScheduleChange, SchedulePage, ScheduleStep,
};
use types::{QueueKey, WallTime};

use crate::handle::broker::Broker;
use crate::protocol::{BrokerError, ReadRequest, Request};

impl Broker {
    /// Returns the time that schedules use: the wall clock, plus any amount by which tests have advanced the clock.
    pub fn schedule_now(&self) -> WallTime {
        let advanced = self.resources().advanced_millis.load(Ordering::Relaxed);
        WallTime::from_millis(self.wall_now().as_millis().saturating_add(advanced))
    }

    /// Creates, changes or deletes a schedule.
    pub async fn change_schedule(
        &self,
        key: QueueKey,
        name: Word,
        step: ScheduleStep,
    ) -> Result<ScheduleAnswer, BrokerError> {
        let change = Box::new(ScheduleChange { name, step });
        let answer: Box<_> = self
            .write(key, |queue| Command::Schedule { queue, change })
            .await?;
        Ok(*answer)
    }

    /// Returns the current state of a schedule.
    pub async fn schedule(&self, key: QueueKey, name: Word) -> Result<Schedule, BrokerError> {
        let answer: Box<ScheduleAnswer> = self
            .send_request(Request::Read(ReadRequest::Schedule { key, name }))
            .await?;
        Ok(answer.schedule)
    }

    /// Returns the overdue ticks of the named schedules of a queue.
    pub async fn overdue_ticks(
        &self,
        key: QueueKey,
        names: Vec<Word>,
    ) -> Result<Vec<OverdueTick>, BrokerError> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        self.send_request(Request::Read(ReadRequest::OverdueTicks { key, names }))
            .await
    }

    /// Returns the overdue tick of one schedule, as [`Broker::overdue_ticks`] does.
    pub async fn overdue_tick(&self, key: QueueKey, name: Word) -> Result<Option<OverdueTick>, BrokerError> {
        Ok(self.overdue_ticks(key, vec![name]).await?.pop())
    }

    /// Returns up to `max` schedules of a queue whose names follow `after`.
    pub async fn schedules(
        &self,
        key: QueueKey,
        after: Option<Word>,
        max: usize,
    ) -> Result<SchedulePage, BrokerError> {
        self.send_request(Request::Read(ReadRequest::Schedules { key, after, max }))
            .await
    }
}
