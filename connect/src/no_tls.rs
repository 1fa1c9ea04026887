//! Stands in for TLS in a build without it, so that `sslmode=prefer` never uses plain text where `psql` would encrypt.

use std::convert::Infallible;
use std::future::{Ready, ready};

use tokio_postgres::tls::{MakeTlsConnect, NoTlsStream, TlsConnect};

const OFFERED: &str = "the server offers TLS, which this program was built without: enable Awa's Cargo feature `tls`, \
                       or set `sslmode=disable` to accept plain text";

/// Asks the server for TLS, and fails if it agrees.
#[derive(Clone, Copy)]
pub(crate) struct MissingTls;

impl<S> MakeTlsConnect<S> for MissingTls {
    type Stream = NoTlsStream;
    type TlsConnect = Self;
    type Error = Infallible;

    fn make_tls_connect(&mut self, _: &str) -> Result<Self, Infallible> {
        Ok(Self)
    }
}

impl<S> TlsConnect<S> for MissingTls {
    type Stream = NoTlsStream;
    type Error = &'static str;
    type Future = Ready<Result<NoTlsStream, &'static str>>;

    fn connect(self, _: S) -> Self::Future {
        ready(Err(OFFERED))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio_postgres::Config;

    use super::*;

    /// Connects to a server that gives this response to the request for TLS. Returns the error, and whether the login began.
    async fn connect(response: u8) -> (String, bool) {
        let (client, mut server) = duplex(1024);
        let serve = async move {
            server.read_exact(&mut [0; 8]).await.unwrap();
            server.write_u8(response).await.unwrap();
            server.read_u8().await.is_ok()
        };
        let mut config = Config::new();
        let connecting = config.user("ada").connect_raw(client, MissingTls);
        let (connected, has_begun) = tokio::join!(connecting, serve);
        (format!("{:?}", connected.err()), has_begun)
    }

    #[tokio::test]
    async fn plain_text_is_used_only_if_the_server_has_no_tls() {
        let (error, has_begun) = connect(b'S').await;
        assert!(error.contains("Cargo feature `tls`") && !has_begun, "{error}");
        assert!(connect(b'N').await.1);
    }
}
