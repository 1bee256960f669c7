//! Startup and shutdown of an instance.

use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock};
use std::thread;

use broker::{Broker, BrokerOptions};
use journal_redis::{Options, Registration};
use parking_lot::Mutex;
use types::PartitionId;

use crate::date::Date;
use crate::instance::{Instance, InstanceInner, Settings};
use crate::local_partition::LocalPartition;
use crate::observation::Observations;
use crate::others::OtherInstances;
use crate::serving::LogPeers;
use crate::watch::Watch;

impl Instance {
    /// Creates an instance from the options of its first log. The instance starts when that log is opened.
    pub fn new(options: Options, settings: Settings) -> Self {
        Self(Arc::new_cyclic(|inner| {
            let date = Date::new(settings.clock.clone());
            let options = Options {
                machine: date.clone(),
                peers: Arc::new(LogPeers {
                    inner: inner.clone(),
                    partition: PartitionId::FIRST,
                }),
                level: broker::level_max(),
                ..options
            };

            let first = LocalPartition::new(0, options.clone());
            InstanceInner {
                own: Mutex::new(Registration {
                    instance: first.log.instance(),
                    name: options.name.clone(),
                    address: String::new(),
                    version: env!("CARGO_PKG_VERSION").to_owned(),
                    level: options.level,
                }),
                settings,
                options,
                first,
                further: Mutex::default(),
                partition_threads: Mutex::default(),
                released: Mutex::default(),
                broker: OnceLock::new(),
                partition_options: OnceLock::new(),
                others: OtherInstances::default(),
                orphans: Mutex::default(),
                observations: Observations::new(date),
                plan: Mutex::default(),
                level: AtomicU32::new(0),
                halted: OnceLock::new(),
                is_leaving: AtomicBool::new(false),
                vitals: Mutex::default(),
                relay_handlers: Mutex::default(),
            }
        }))
    }

    /// Sets the broker that serves forwarded requests, and starts the background tasks.
    ///
    /// `options` is called for each partition, other than the first, that this instance takes. The forwarder and the
    /// peers in the result are replaced.
    pub fn serve(&self, broker: &Broker, options: impl Fn() -> BrokerOptions + Send + Sync + 'static) {
        broker.connect(Arc::new(self.clone()));
        self.0.partition_options.get_or_init(|| Box::new(options));
        self.0.broker.get_or_init(|| broker.clone());

        self.0
            .settings
            .runtime
            .spawn(Watch::new(self.clone(), broker.clone()).run());
        self.0.settings.runtime.spawn(self.clone().keep_exchanging());
        self.0.settings.runtime.spawn(self.clone().keep_archiving());
        self.0.settings.runtime.spawn(self.clone().keep_observing());
        self.0
            .settings
            .runtime
            .spawn(self.clone().watch_orphans(broker.for_operators()));
    }

    /// Stops taking partitions, and stops waiting for Redis in partitions that are not loaded yet. Must be called
    /// before the broker stops.
    pub fn close(&self) {
        self.0.partition_threads.lock().is_closed = true;

        if self
            .0
            .broker
            .get()
            .is_none_or(|broker| broker.status() == broker::Status::Recovering)
        {
            self.log().close();
        }

        let loading = self
            .local_partitions()
            .into_iter()
            .skip(1)
            .filter(|local| local.opened.get().is_none());
        loading.for_each(|local| local.log.close());
    }

    /// Waits for the commit threads of all partitions except the first, after the broker has stopped. Returns an error
    /// if a thread panicked.
    pub fn join(&self) -> thread::Result<()> {
        let threads = std::mem::take(&mut self.0.partition_threads.lock().threads);
        let ends: Vec<_> = threads.into_values().map(thread::JoinHandle::join).collect();
        ends.into_iter().collect()
    }

    /// Passes on acknowledged log positions and any records that Redis may lack, then closes the links. Must be called
    /// after the journals have stopped.
    pub async fn shutdown(&self) {
        self.local_partitions().iter().for_each(|local| local.note());
        self.depart().await;
        self.close_links().await;
    }
}
