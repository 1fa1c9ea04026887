//! Servers with and without TLS, and certificates for them.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use awa_devpg::{Options, Server};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair,
};

/// A certificate and its key in PEM form.
#[derive(Clone)]
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

/// An authority that signs certificates.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn certificate(&self) -> String {
        self.0.pem()
    }

    pub fn server(&self, name: &str) -> Pair {
        self.sign(vec![name.to_owned()], name, ExtendedKeyUsagePurpose::ServerAuth)
    }

    /// A certificate with which the role `name` logs in.
    pub fn client(&self, name: &str) -> Pair {
        self.sign(Vec::new(), name, ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn sign(&self, names: Vec<String>, subject: &str, usage: ExtendedKeyUsagePurpose) -> Pair {
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, subject);
        params.extended_key_usages = vec![usage];
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        Pair { certificate: certificate.pem(), key: key.serialize_pem() }
    }
}

/// As `openssl req -x509` makes it: an authority that a server uses itself, named in the subject alone.
pub fn self_signed(name: &str) -> Pair {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    Pair { certificate: certificate.pem(), key: key.serialize_pem() }
}

/// A server on a port of 127.0.0.1, with these rules for it (`pg_hba.conf`). Its Unix socket trusts everybody.
pub fn server(tls: Option<&Pair>, rules: &str, settings: &[(&str, &str)]) -> Server {
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let mut files = vec![pair("pg_hba.conf", &format!("local all all trust\n{rules}\n"))];
    let mut settings: Vec<_> = settings.iter().map(|(name, value)| pair(name, value)).collect();
    if let Some(Pair { certificate, key }) = tls {
        files.extend([pair("server.crt", certificate), pair("server.key", key)]);
        settings.push(pair("ssl", "on"));
    }
    let options = Options { tcp: true, files, settings, ..Options::default() };
    Server::acquire(&options).unwrap_or_else(|e| panic!("{e}"))
}

/// A directory of the test's own, removed in the end.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new() -> Self {
        let name = format!("awa-tls-{:016x}", RandomState::new().hash_one(std::process::id()));
        let directory = std::env::temp_dir().join(name);
        fs::create_dir(&directory).unwrap();
        Self(directory)
    }

    /// Writes a file that only its owner may read, and gives its path.
    pub fn file(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path.to_str().unwrap().to_owned()
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            eprintln!("{} is left behind: {error}", self.0.display());
        }
    }
}
