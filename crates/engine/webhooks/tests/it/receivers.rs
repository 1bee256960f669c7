//! Working endpoints with unusual responses, URLs and networks.

use crate::transport::{OK, endpoint, post, transport};

#[tokio::test]
async fn a_success_with_malformed_or_many_headers_is_a_delivery() {
    for headers in [
        "content-security-policy: default-src 'self';\n    img-src *\r\n",
        "x-folded: one\r\n\ttwo\r\n",
        "x-spaced : value\r\n",
        "x name: value\r\n",
        &"set-cookie: a=b\r\n".repeat(500),
    ] {
        let response = format!("HTTP/1.1 200 OK\r\n{headers}content-length: 0\r\n\r\n");
        let (port, served) = endpoint(response.leak(), "");

        let result = post(&transport("127.0.0.1", &[]), &format!("http://127.0.0.1:{port}/")).await;

        assert!(result.is_ok(), "{headers}: {result:?}");
        served.join().unwrap();
    }
}

#[tokio::test]
async fn a_url_is_percent_encoded_once() {
    for target in ["/zamówienia?team=Zürich", "/zam%C3%B3wienia?team=Z%C3%BCrich"] {
        let (port, served) = endpoint(OK, "");
        let url = format!("http://127.0.0.1:{port}{target}");

        post(&transport("127.0.0.1", &[]), &url).await.unwrap();

        let head = served.join().unwrap();
        assert_eq!(head[0], "POST /zam%C3%B3wienia?team=Z%C3%BCrich HTTP/1.1");
    }
}

#[tokio::test]
async fn the_error_for_a_redirect_explains_that_it_is_not_followed() {
    let (port, served) = endpoint("HTTP/1.1 307 Moved\r\nlocation: /orders/\r\n\r\n", "");
    let url = format!("http://127.0.0.1:{port}/orders");

    let failure = post(&transport("127.0.0.1", &[]), &url).await.unwrap_err();

    assert!(
        failure.to_string().contains("redirects are not followed"),
        "{failure}"
    );
    served.join().unwrap();
}

/// Linux has many loopback addresses, and drops the packets for a listener whose queue is full.
#[cfg(target_os = "linux")]
mod unreachable_addresses {
    use std::net::{IpAddr, Ipv4Addr, SocketAddr};
    use std::sync::Arc;

    use tokio::net::{TcpListener, TcpSocket, TcpStream};
    use webhooks::{Addresses, Failure, Guard, Transport};

    use crate::transport::{OK, endpoint, post, transport};

    /// Returns a listener that drops all packets, and the connection that fills its queue.
    async fn silent_listener(address: SocketAddr) -> (TcpListener, TcpStream) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(address).unwrap();
        let listener = socket.listen(0).unwrap();

        let filler = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (listener, filler)
    }

    #[tokio::test]
    async fn addresses_that_drop_packets_do_not_use_up_the_timeout() {
        let (port, served) = endpoint(OK, "");
        let mut addresses: Vec<IpAddr> = (2..8).map(|last| Ipv4Addr::new(127, 0, 0, last).into()).collect();
        let mut listeners = Vec::new();
        for address in &addresses {
            listeners.push(silent_listener(SocketAddr::new(*address, port)).await);
        }
        addresses.push(Ipv4Addr::LOCALHOST.into());

        let guard = Guard {
            allowed: Vec::new(),
            allows_private: true,
        };
        let resolve = move |_: &str| Ok(addresses.clone());
        let transport = Transport::new(Addresses::new(guard, Arc::new(resolve)), 8);

        post(&transport, &format!("http://many.invalid:{port}/"))
            .await
            .unwrap();
        served.join().unwrap();
    }

    #[tokio::test]
    async fn a_connection_timeout_is_reported_as_one() {
        let (listener, _filler) = silent_listener((Ipv4Addr::LOCALHOST, 0).into()).await;
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::time::pause();

        let result = post(&transport("127.0.0.1", &[]), &url).await;

        assert!(matches!(result, Err(Failure::ConnectTimeout)), "{result:?}");
    }
}
