//! Reads environment variables and files with connection settings, such as service files.

use std::io;
use std::path::{Path, PathBuf};

use crate::text::{Unusable, excerpt, unusable};
use crate::warning::warn;

/// The process's environment and files, which a test replaces.
pub(crate) trait Environment {
    fn variable(&self, name: &str) -> Option<String>;
    /// The name of the account that this process runs as.
    fn user(&self) -> Option<String>;
    fn home(&self) -> Option<PathBuf>;
    fn file(&self, path: &Path) -> io::Result<File>;
    /// Whether something is visible at `path`, even if it can't be read.
    fn exists(&self, path: &Path) -> bool;
    /// The paths of a directory's entries.
    #[cfg(feature = "tls")]
    fn directory(&self, path: &Path) -> io::Result<Vec<PathBuf>>;
    /// Whether libpq's conventions for Windows apply.
    fn is_windows(&self) -> bool;
}

/// A file's content, permissions and owner.
pub(crate) struct File {
    pub(crate) content: Vec<u8>,
    /// Unix permission bits.
    pub(crate) mode: u32,
    #[cfg_attr(not(feature = "tls"), expect(dead_code, reason = "only a key may be root's"))]
    pub(crate) is_owned_by_root: bool,
}

/// The real environment.
pub(crate) struct Process;

impl Environment for Process {
    fn variable(&self, name: &str) -> Option<String> {
        let value = std::env::var_os(name)?.into_string();
        value.inspect_err(|_| warn(&format!("{name} is ignored: it is not UTF-8"))).ok()
    }

    fn user(&self) -> Option<String> {
        whoami::username().ok()
    }

    fn home(&self) -> Option<PathBuf> {
        std::env::home_dir().filter(|home| !home.as_os_str().is_empty())
    }

    fn file(&self, path: &Path) -> io::Result<File> {
        let content = std::fs::read(path)?;
        #[cfg(unix)]
        let (mode, is_owned_by_root) = {
            use std::os::unix::fs::MetadataExt as _;
            let metadata = std::fs::metadata(path)?;
            (metadata.mode() & 0o777, metadata.uid() == 0)
        };
        // Like libpq on Windows, assume that the file's directory is private.
        #[cfg(not(unix))]
        let (mode, is_owned_by_root) = (0o600, false);
        Ok(File { content, mode, is_owned_by_root })
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    #[cfg(feature = "tls")]
    fn directory(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        std::fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn is_windows(&self) -> bool {
        cfg!(windows)
    }
}

/// The default location of a per-user file: `unix` in the home directory, or `windows` in
/// `%APPDATA%\postgresql`.
pub(crate) fn user_file(
    environment: &dyn Environment,
    unix: &str,
    windows: &str,
) -> Option<PathBuf> {
    if environment.is_windows() {
        let app_data = environment.variable("APPDATA").filter(|path| !path.is_empty())?;
        Some(Path::new(&app_data).join("postgresql").join(windows))
    } else {
        Some(environment.home()?.join(unix))
    }
}

/// Reads the file at `named`, or else at `default`, if it exists. A named file that can't be read is an
/// error; an unreadable default one is ignored, since a service's account may have another's home.
pub(crate) fn optional(
    environment: &dyn Environment,
    named: Option<&str>,
    default: Option<PathBuf>,
) -> Result<Option<(PathBuf, File)>, Unusable> {
    let path = match (named, default) {
        (Some(named), _) => PathBuf::from(named),
        (None, Some(default)) => default,
        (None, None) => return Ok(None),
    };
    match environment.file(&path) {
        Ok(file) => Ok(Some((path, file))),
        Err(error) if named.is_none() || error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => unusable(format!("{} can't be read: {error}", excerpt(path.display()))),
    }
}

/// Reads the parameters of a service: from the file at `$PGSERVICEFILE` or the user's, or
/// else from `pg_service.conf` in `$PGSYSCONFDIR` or, except on Windows, in Debian's directory.
pub(crate) fn service(
    environment: &dyn Environment,
    name: &str,
    file: Option<&str>,
) -> Result<Vec<(String, String)>, Unusable> {
    let own = user_file(environment, ".pg_service.conf", ".pg_service.conf");
    let own = optional(environment, file, own)?;
    if let (Some(file), None) = (file, &own) {
        return unusable(format!("the service file {} does not exist", excerpt(file)));
    }
    let debian = (!environment.is_windows()).then(|| "/etc/postgresql-common".to_owned());
    let system = environment.variable("PGSYSCONFDIR").or(debian);
    let system = system.map(|directory| Path::new(&directory).join("pg_service.conf"));
    let system = optional(environment, None, system)?;
    for (path, found) in own.into_iter().chain(system) {
        if let Some(pairs) = section(&String::from_utf8_lossy(&found.content), name, &path)? {
            return Ok(pairs);
        }
    }
    unusable(format!("no service file defines the service \"{}\"", excerpt(name.escape_debug())))
}

/// The lines `key=value` below `[name]`. As in libpq, the first line for a key counts.
fn section(text: &str, name: &str, path: &Path) -> Result<Option<Vec<(String, String)>>, Unusable> {
    let lines = text.lines().enumerate().map(|(at, line)| (at + 1, line.trim()));
    let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    if !lines
        .any(|(_, line)| line.strip_prefix('[').and_then(|l| l.strip_suffix(']')) == Some(name))
    {
        return Ok(None);
    }
    let mut pairs = Vec::new();
    for (number, line) in lines.take_while(|(_, line)| !line.starts_with('[')) {
        match line.split_once('=') {
            Some((key, _)) if pairs.iter().any(|(known, _)| known == key) => {
                warn(&format!(
                    "{}, line {number} is ignored: `{key}` is already set",
                    path.display()
                ));
            }
            Some((key, value)) if key != "service" && key != "servicefile" => {
                if value.contains(char::REPLACEMENT_CHARACTER) {
                    warn(&format!("{}, line {number} is misread: it is not UTF-8", path.display()));
                }
                pairs.push((key.to_owned(), value.to_owned()));
            }
            Some(_) | None => {
                let path = path.display();
                return unusable(format!("{path}, line {number}: not `parameter=value`"));
            }
        }
    }
    Ok(Some(pairs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_ends_where_the_next_begins() {
        let text = "# all\n[a]\nhost=x\n\n# mine\n[b]\n port=5 \ndbname=d=e\n[c]\nhost=y\n";
        let find = |name| section(text, name, Path::new("f"));
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(find("b"), Ok(Some(vec![pair("port", "5"), pair("dbname", "d=e")])));
        assert_eq!(find("d"), Ok(None));
        let malformed = section("[a]\nsecret\n", "a", Path::new("f"));
        assert_eq!(malformed, unusable("f, line 2: not `parameter=value`"));
    }
}
