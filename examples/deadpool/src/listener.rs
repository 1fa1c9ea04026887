//! Receives notifications on a plain tokio-postgres connection.

use std::future::poll_fn;

use awa::Error;
use awa::engine::{BoxFuture, ClientError, Notification, Sql, Subscription};
use awa::tokio_postgres::{AsyncMessage, Client, Config, NoTls};
use tokio::sync::mpsc;

const LISTENING: &str = "listen for new jobs";

pub(crate) struct Listener {
    client: Client,
    listen: String,
    received: mpsc::UnboundedReceiver<Result<Notification, ClientError>>,
}

impl Listener {
    pub(crate) async fn start(config: &Config, sql: &Sql) -> Result<Self, Error> {
        let (client, mut connection) = crate::connected(config.connect(NoTls)).await?;
        let (sender, received) = mpsc::unbounded_channel();
        // Ends when the connection is lost or the client is dropped.
        tokio::spawn(async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                let message = match message {
                    Ok(AsyncMessage::Notification(sent)) => Ok(Notification::parse(sent.payload())),
                    Ok(_) => continue,
                    Err(error) => Err(error.into()),
                };
                let is_lost = message.is_err();
                if sender.send(message).is_err() || is_lost {
                    break;
                }
            }
        });
        let mut listener = Self { client, listen: sql.listen(), received };
        listener.set_listening(true).await?;
        Ok(listener)
    }
}

impl Subscription for Listener {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(async {
            let closed = || Err(ClientError::of_client(true, "the connection is closed"));
            let received = self.received.recv().await.unwrap_or_else(closed);
            received.map_err(|error| Error::postgres(LISTENING, error))
        })
    }

    fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let script = if listens { &self.listen } else { "unlisten *" };
            self.client.batch_execute(script).await.map_err(|e| Error::postgres(LISTENING, e))
        })
    }
}
