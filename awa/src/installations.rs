//! A named list of installations, such as one on each shard of an application.

mod job_ref;
mod workers;

use std::sync::Arc;

use awa_driver::core::{Field, SchemaName, UserError};
use awa_driver::{Connector, Error};
pub use job_ref::JobRef;
use tokio::sync::OnceCell;
pub use workers::{InstallationStatus, RunningWorkers, WorkersHealth};

use crate::client::{Client, ClientOptions};

const NAME_BYTES_MAX: usize = 63;

/// Independent installations, each with a name. Cloning is cheap, and clones share their connections.
///
/// Job ids, unique keys, limits, pauses and workflows belong to one installation. Building the list
/// opens no connection, so a service can start while one of its databases is down.
///
/// ```no_run
/// # async fn run(eu: &str, us: &str) -> Result<(), Box<dyn std::error::Error>> {
/// use awa::{Installations, Job, Worker};
///
/// let shards = Installations::new().with("eu", eu, "awa")?.with("us", us, "awa")?;
/// shards.client("eu").await?.enqueue(Job::new("greet", &"Ada")).await?;
///
/// let workers = shards
///     .start(|client| {
///         Worker::new(client).queue("default", 32).handler_of("greet", |attempt, name: String| async move {
///             println!("job {} greets {name}", attempt.job_ref());
///             Ok(())
///         })
///     })
///     .await?;
/// workers.shutdown(std::time::Duration::from_secs(25)).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Installations {
    list: Vec<Installation>,
}

#[derive(Clone, Debug)]
struct Installation {
    name: Arc<str>,
    client: Client,
    /// Set once the schema is known to be compatible.
    checked: Arc<OnceCell<()>>,
}

impl Installation {
    async fn connect(&self) -> Result<Client, Error> {
        let check = async || self.client.clone().checked().await.map(drop);
        self.checked.get_or_try_init(check).await?;
        Ok(self.client.clone())
    }
}

/// Names appear in job references, URLs and metric labels.
fn check_name(name: &str) -> Result<(), UserError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let is_valid = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.len() <= NAME_BYTES_MAX
        && name.bytes().all(is_plain);
    if is_valid { Ok(()) } else { Err(UserError::InstallationName { name: name.to_owned() }) }
}

impl Installations {
    /// Creates an empty list.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the installation in `schema` at `place`, which is as for [`Client::connect`].
    ///
    /// # Errors
    /// Fails if `place` or `schema` is invalid, or if the name is taken or invalid. A name has up to
    /// 63 ASCII letters, digits, hyphens and underscores, and begins with a letter or digit.
    pub fn with(
        self,
        name: &str,
        place: impl TryInto<Connector, Error: Into<Error>>,
        schema: &str,
    ) -> Result<Self, Error> {
        self.with_options(name, place, schema, ClientOptions::default())
    }

    /// Like [`Installations::with`], with options for the installation's client.
    ///
    /// # Errors
    /// Same as [`Installations::with`]. Also fails if the pool size is out of range.
    pub fn with_options(
        self,
        name: &str,
        place: impl TryInto<Connector, Error: Into<Error>>,
        schema: &str,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        let connector = place.try_into().map_err(Into::into)?;
        let client = Client::unchecked(connector, SchemaName::new(schema)?, options)?;
        self.adding(name, client, OnceCell::new())
    }

    /// Adds an installation that you have connected to, for example with another driver.
    ///
    /// # Errors
    /// Fails if the name is taken or invalid.
    pub fn with_client(self, name: &str, client: Client) -> Result<Self, Error> {
        self.adding(name, client, OnceCell::new_with(Some(())))
    }

    fn adding(mut self, name: &str, client: Client, checked: OnceCell<()>) -> Result<Self, Error> {
        check_name(name)?;
        if self.names().any(|taken| taken == name) {
            let name = Some(name.to_owned());
            return Err(UserError::Twice { field: Field::Installation, name }.into());
        }
        let (name, checked) = (Arc::<str>::from(name), Arc::new(checked));
        self.list.push(Installation { client: client.named(Arc::clone(&name)), name, checked });
        Ok(self)
    }

    /// The names, in the order in which they were added.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|installation| &*installation.name)
    }

    /// The names with their clients, without connecting or checking the schema. Use
    /// [`Installations::client`] before you run jobs or change anything.
    pub fn clients(&self) -> impl Iterator<Item = (&str, &Client)> {
        self.list.iter().map(|installation| (&*installation.name, &installation.client))
    }

    /// Returns an installation's client. The first successful call connects and checks the schema.
    ///
    /// # Errors
    /// Fails if the name is unknown, and otherwise like [`Client::connect`].
    pub async fn client(&self, name: &str) -> Result<Client, Error> {
        let found = self.list.iter().find(|installation| &*installation.name == name);
        let unknown = || UserError::UnknownInstallation { name: name.to_owned() };
        found.ok_or_else(unknown)?.connect().await
    }
}
