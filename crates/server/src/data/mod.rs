//! The data port: the requests of SQS, SNS and REST clients, on the reactors.

mod body_room;
mod departure;
mod event_stream;
mod exchange;
mod extra_pages;
mod localstack;
mod own_page;
mod plane;
mod proxied;
#[cfg(test)]
mod slow_clients_tests;

pub(crate) use body_room::BodyRoom;
pub(crate) use extra_pages::ExtraPages;
pub(crate) use plane::{DataPlane, Labels};
