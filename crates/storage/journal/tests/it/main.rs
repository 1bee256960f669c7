//! Tests of the journal on simulated disks with injected faults, and on a real disk.

#[cfg(test)]
mod ballast;
#[cfg(test)]
mod by_itself;
#[cfg(test)]
mod conform;
#[cfg(test)]
mod damage;
#[cfg(test)]
mod failures;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod housekeeping;
#[cfg(test)]
mod long_writes;
#[cfg(test)]
mod power_cut;
#[cfg(test)]
mod repair;
#[cfg(test)]
mod replicated;
#[cfg(test)]
mod replicated_model;
#[cfg(test)]
mod support;
