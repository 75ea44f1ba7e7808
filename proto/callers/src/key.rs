//! The key by which a program proves who it is: Ed25519, in a file that nobody else may read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject as _;

/// Bytes before an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410, §4).
const INFO: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Number of random bytes in the secret of an invitation.
const SECRET_BYTES: usize = 16;

/// Private key, with its public half.
#[derive(Debug)]
pub struct Key {
    pub(crate) private: PrivatePkcs8KeyDer<'static>,
    public: Vec<u8>,
}

impl Key {
    /// Returns a new key, which nobody knows yet.
    ///
    /// # Errors
    /// If the system gives out no random numbers.
    pub fn random() -> io::Result<Self> {
        let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new())
            .map_err(|_| io::Error::other("the system has no random numbers"))?;
        Self::read(PrivatePkcs8KeyDer::from(document.as_ref().to_vec()))
    }

    fn read(private: PrivatePkcs8KeyDer<'static>) -> io::Result<Self> {
        let public = pair_of(&private)?.public_key().as_ref().to_vec();
        Ok(Self { private, public })
    }

    /// Reads the key in a file. If there is no file, makes a key and keeps it there.
    ///
    /// # Errors
    /// If the file cannot be read or written, or holds something else.
    pub fn open(path: &Path) -> io::Result<Self> {
        match fs::read(path) {
            Ok(text) if text.trim_ascii().is_empty() => Err(no_key("the file is empty")),
            Ok(text) => {
                let private = PrivatePkcs8KeyDer::from_pem_slice(&text);
                let problem = "the file is damaged, or is not a PEM file with a PRIVATE KEY";
                Self::read(private.map_err(|_| no_key(problem))?)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let key = Self::random()?;
                key.keep(path)?;
                Ok(key)
            }
            Err(error) => Err(error),
        }
    }

    /// Writes the key to a file that only its owner can read.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn keep(&self, path: &Path) -> io::Result<()> {
        let beside = path.with_extension("new");
        let _ = fs::remove_file(&beside);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&beside)?;
        let text = STANDARD.encode(self.private.secret_pkcs8_der());
        write!(file, "-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----\n")?;
        file.sync_all()?;
        fs::rename(beside, path)?;
        path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
    }

    /// Returns the public half as text, by which others know the holder.
    #[must_use]
    pub fn public(&self) -> String {
        URL_SAFE_NO_PAD.encode(&self.public)
    }

    /// Returns the public half as TLS sends it.
    pub(crate) fn info(&self) -> Vec<u8> {
        [&INFO, self.public.as_slice()].concat()
    }
}

pub(crate) fn pair_of(private: &PrivatePkcs8KeyDer<'_>) -> io::Result<Ed25519KeyPair> {
    Ed25519KeyPair::from_pkcs8_maybe_unchecked(private.secret_pkcs8_der())
        .map_err(|_| no_key("the key is damaged, or is not an Ed25519 key"))
}

fn no_key(problem: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("no key: {problem}"))
}

/// Returns the text of a public key that the other end of a connection sent.
pub(crate) fn text_of(info: &[u8]) -> Option<String> {
    info.strip_prefix(&INFO).filter(|key| key.len() == 32).map(|key| URL_SAFE_NO_PAD.encode(key))
}

/// Returns a new secret for an invitation.
///
/// # Errors
/// If the system gives out no random numbers.
pub fn secret() -> io::Result<String> {
    let mut bytes = [0; SECRET_BYTES];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| io::Error::other("the system has no random numbers"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Returns the hash of a secret, which is all that a cell keeps of it.
#[must_use]
pub fn hash(secret: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, secret.as_bytes());
    URL_SAFE_NO_PAD.encode(hash)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use cell::live::KEY_CHAR_COUNT;

    use super::*;

    #[test]
    fn a_key_stays_in_its_file_and_is_nobody_elses() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.pem");
        let key = Key::open(&path).unwrap();
        assert_eq!(Key::open(&path).unwrap().public(), key.public());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(text_of(&key.info()), Some(key.public()));
        assert_eq!(key.public().len(), KEY_CHAR_COUNT);
        assert_eq!(hash("secret").len(), KEY_CHAR_COUNT);
        assert_ne!(secret().unwrap(), secret().unwrap());
    }

    #[test]
    fn a_file_without_a_key_is_refused_and_kept() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.pem");
        for (text, problem) in [
            ("\n", "the file is empty"),
            ("hello", "is not a PEM file"),
            ("-----BEGIN PRIVATE KEY-----\nAAAA", "the file is damaged"),
            (
                "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n",
                "is not an Ed25519 key",
            ),
        ] {
            fs::write(&path, text).unwrap();
            let error = Key::open(&path).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData);
            assert!(error.to_string().contains(problem), "{error}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
