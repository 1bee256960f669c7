//! Tests of links between nodes, over TCP and over an in-memory network with a paused clock, and tests of
//! Raft clusters in one process.

#[cfg(test)]
mod agreement;
#[cfg(test)]
mod authority;
#[cfg(test)]
mod calls;
#[cfg(test)]
mod conform;
#[cfg(test)]
mod copies;
#[cfg(test)]
mod distance;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod garbage;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod group;
#[cfg(test)]
mod handshake;
#[cfg(test)]
mod life;
#[cfg(test)]
mod memory;
#[cfg(test)]
mod node;
#[cfg(test)]
mod raft;
#[cfg(test)]
mod recover;
#[cfg(test)]
mod rollback;
#[cfg(test)]
mod route;
#[cfg(test)]
mod streams;
#[cfg(test)]
mod sync;
#[cfg(test)]
mod tampering;
#[cfg(test)]
mod tcp;
#[cfg(test)]
mod undelivered;
