//! Renders and sends metrics pages. Pages are rendered one at a time and shared by all waiting requests, so that many
//! scrapers cannot starve the rest of the port.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use admin_api::Caller;
use admission::{Meters, Permit, Pool, Resource, counted_as};
use axum::body::{Body, Bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream::unfold;
use telemetry::Metrics;
use tokio::sync::Mutex;
use tokio::task::yield_now;
use types::TenantId;

/// Maximum number of responses that one address may leave unread. Further requests from the address are rejected.
const UNREAD_MAX: u64 = 8;

/// Size of the pieces in which a page is sent. The sender yields to the port's other tasks before each piece.
const PIECE_BYTES: usize = 256 << 10;

/// The client address of a request for a page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClientAddress(pub(crate) IpAddr);

/// The parameters of a page. Only requests with equal parameters share a page.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PageScope {
    /// The accounts whose series the page has, or `None` for all accounts.
    accounts: Option<BTreeSet<TenantId>>,
    /// Maximum number of queues with their own series.
    queues: usize,
}

impl PageScope {
    pub(crate) fn new(caller: &Caller, queues: usize) -> Self {
        Self {
            accounts: caller.accounts().cloned(),
            queues,
        }
    }
}

/// The cache and the limits for one kind of metrics page.
#[derive(Debug)]
pub(crate) struct Pages {
    last: Mutex<Option<CachedPage>>,
    /// Lock that makes clients take turns to send a piece. The lock is never held while waiting for a slow client.
    sending: Mutex<()>,
    /// Total size of the rendered pages that clients have not finished reading. This is not a [`Pool`], because a
    /// page's length is known only after admission and rendering.
    unread: AtomicUsize,
    unread_max: usize,
    /// Number of pages that each address is waiting for or reading.
    readers: Pool<IpAddr>,
    meters: Meters,
}

#[derive(Debug)]
struct CachedPage {
    began: Instant,
    scope: PageScope,
    page: Weak<Page>,
}

/// A rendered page, which counts as unread until all of its clients have read it or disconnected.
#[derive(Debug)]
struct Page {
    text: String,
    pages: Arc<Pages>,
}

/// One client's reference to a page, held until the response is sent.
struct Reader {
    page: Arc<Page>,
    _permit: Permit<IpAddr>,
}

impl Pages {
    pub(crate) fn new(unread_bytes_max: u64, meters: &Meters) -> Arc<Self> {
        Arc::new(Self {
            last: Mutex::default(),
            sending: Mutex::default(),
            unread: AtomicUsize::new(0),
            unread_max: usize::try_from(unread_bytes_max).unwrap_or(usize::MAX),
            readers: Pool::new(
                Resource::MetricsPages,
                Resource::MetricsPages.rule(UNREAD_MAX),
                meters,
            ),
            meters: meters.clone(),
        })
    }

    /// Responds with a page whose rendering began after this request arrived: a page that a concurrent request
    /// rendered, or else the result of `make`.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        ClientAddress(address): ClientAddress,
        scope: PageScope,
        make: impl Future<Output = String>,
    ) -> Response {
        let asked = Instant::now();
        let Ok(_permit) = self.readers.try_acquire(counted_as(address), 1) else {
            let text = "You have not read the last pages yet. Try again.\n";
            return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
        };

        let mut last = self.last.lock().await;
        let is_it = |made: &&CachedPage| made.scope == scope && made.began >= asked;
        let known = last.as_ref().filter(is_it).and_then(|made| made.page.upgrade());
        let page = match known {
            Some(page) => page,
            None if self.unread.load(Ordering::Relaxed) > self.unread_max => {
                self.meters.count_refusal(Resource::MetricsPages);
                let text = "Too many clients have not read this page yet. Try again.\n";
                return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
            }
            None => {
                let began = Instant::now();
                let text = make.await;
                self.unread.fetch_add(text.len(), Ordering::Relaxed);
                let pages = Arc::clone(self);
                let page = Arc::new(Page { text, pages });
                let made = Arc::downgrade(&page);
                *last = Some(CachedPage {
                    began,
                    scope,
                    page: made,
                });
                page
            }
        };
        drop(last);

        let kind = [(header::CONTENT_TYPE, Metrics::CONTENT_TYPE)];
        let length = [(header::CONTENT_LENGTH, page.text.len())];
        (
            kind,
            length,
            self.in_pieces(Bytes::from_owner(Reader { page, _permit })),
        )
            .into_response()
    }

    /// Returns a body that is sent in pieces, taking turns with the bodies of other clients.
    fn in_pieces(self: &Arc<Self>, page: Bytes) -> Body {
        let next = async |(pages, mut rest): (Arc<Self>, Bytes)| {
            if rest.is_empty() {
                return None;
            }

            let turn = pages.sending.lock().await;
            // Yield, so that other ready tasks run and the sockets are polled before the next piece is sent.
            yield_now().await;
            drop(turn);

            let piece = rest.split_to(rest.len().min(PIECE_BYTES));
            Some((Ok::<_, Infallible>(piece), (pages, rest)))
        };
        Body::from_stream(unfold((Arc::clone(self), page), next))
    }
}

impl AsRef<[u8]> for Reader {
    fn as_ref(&self) -> &[u8] {
        self.page.text.as_bytes()
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        self.pages.unread.fetch_sub(self.text.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::net::Ipv4Addr;

    use super::*;

    const UNREAD_BYTES_MAX: usize = 128 << 20;
    const WHOLE: PageScope = PageScope {
        accounts: None,
        queues: 1,
    };
    const ONE: ClientAddress = ClientAddress(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)));
    const OTHER: ClientAddress = ClientAddress(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2)));

    #[tokio::test]
    async fn whoever_reads_nothing_gets_no_more_and_the_others_do() {
        let pages = Pages::new(UNREAD_BYTES_MAX as u64, &Meters::default());
        let ask = async |asker| pages.answer(asker, WHOLE, ready("page".to_owned())).await;
        let mut unread = Vec::new();
        for _ in 0..UNREAD_MAX {
            unread.push(ask(ONE).await);
        }
        assert_eq!(ask(ONE).await.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(ask(OTHER).await.status(), StatusCode::OK);
        drop(unread);
        assert_eq!(ask(ONE).await.status(), StatusCode::OK);
    }

    #[tokio::test]
    async fn hundreds_of_long_pages_let_other_tasks_run_after_each_piece() {
        let pages = Pages::new(UNREAD_BYTES_MAX as u64, &Meters::default());
        let text = "x".repeat(PIECE_BYTES + 1);
        let mut readers = tokio::task::JoinSet::new();
        for last in 0..200 {
            let answer = pages.answer(ClientAddress([10, 0, 1, last].into()), WHOLE, ready(text.clone()));
            readers.spawn(axum::body::to_bytes(answer.await.into_body(), usize::MAX));
        }
        for _ in 0..100 {
            yield_now().await;
        }
        assert!(readers.try_join_next().is_none());
        for read in readers.join_all().await {
            assert!(read.unwrap() == text);
        }
    }

    #[tokio::test]
    async fn a_page_is_made_once_for_all_who_wait_and_counts_until_it_is_read() {
        let pages = Pages::new(UNREAD_BYTES_MAX as u64, &Meters::default());
        let held = pages.last.lock().await;
        let made = AtomicUsize::new(0);
        let ask = || {
            pages.answer(ONE, WHOLE, async {
                made.fetch_add(1, Ordering::Relaxed);
                "x".repeat(UNREAD_BYTES_MAX + 1)
            })
        };
        let release = async { drop(held) };
        let (first, second, third, ()) = tokio::join!(ask(), ask(), ask(), release);
        assert_eq!(made.load(Ordering::Relaxed), 1);
        let refused = pages.answer(ONE, WHOLE, ready(String::new())).await;
        assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
        drop((first, second, third));
        assert_eq!(
            pages.answer(ONE, WHOLE, ready(String::new())).await.status(),
            StatusCode::OK
        );
    }
}
