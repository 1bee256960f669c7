//! The history of a queue, or of sums, as it is answered.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::api::AdminApi;
use crate::queues::Sampled;
use crate::samples::{Point, Sample, Window, rounded};

/// How far back a history goes
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
pub(crate) enum HistoryPeriod {
    #[serde(rename = "15m")]
    QuarterHour,
    #[default]
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "4h")]
    FourHours,
    #[serde(rename = "24h")]
    Day,
}

impl HistoryPeriod {
    pub(crate) fn window(self) -> Window {
        match self {
            Self::QuarterHour => Window::QUARTER_HOUR,
            Self::Hour => Window::minutes(60),
            Self::FourHours => Window::minutes(240),
            Self::Day => Window::DAY,
        }
    }
}

/// One list for each number, oldest first; the last point is the present. A point is null where this node knows nothing
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct History {
    /// When the first point begins
    from: String,
    step_seconds: u64,
    visible: Vec<Option<u64>>,
    in_flight: Vec<Option<u64>>,
    delayed: Vec<Option<u64>>,
    /// 0 where there was no message
    oldest_age_seconds: Vec<Option<u64>>,
    sent_per_second: Vec<Option<f64>>,
    received_per_second: Vec<Option<f64>>,
    deleted_per_second: Vec<Option<f64>>,
    dead_lettered_per_second: Vec<Option<f64>>,
    #[serde(flatten)]
    sampled: Sampled,
}

impl History {
    pub(crate) fn new(api: &AdminApi, sample: &Sample, points: &[Option<Point>], window: Window) -> Self {
        let from = sample
            .wall
            .as_millis()
            .saturating_sub(window.millis_back(sample.at));
        let rates = |at: usize| {
            points
                .iter()
                .map(|point| Some(rounded((*point)?.rates?[at])))
                .collect()
        };
        Self {
            from: WallTime::from_millis(from).to_rfc3339(),
            step_seconds: window.step_seconds(),
            visible: stocks(points, 0),
            in_flight: stocks(points, 1),
            delayed: stocks(points, 2),
            oldest_age_seconds: stocks(points, 3),
            sent_per_second: rates(0),
            received_per_second: rates(1),
            deleted_per_second: rates(2),
            dead_lettered_per_second: rates(3),
            sampled: Sampled::new(api, sample),
        }
    }
}

fn stocks(points: &[Option<Point>], at: usize) -> Vec<Option<u64>> {
    points.iter().map(|point| Some((*point)?.stock[at])).collect()
}
