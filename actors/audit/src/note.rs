//! Checkpoints in the C2SP formats `signed-note`, `tlog-checkpoint` and `tlog-cosignature`.

use crate::merkle::Tree;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hale_model::{Digest, Keypair, NodeId, Signature};
use std::fmt;
use std::str::FromStr;

/// The largest checkpoint, in bytes.
pub const MAX_NOTE_BYTES: usize = 8192;
/// The maximum number of signature lines.
const MAX_SIGNATURES: usize = 32;
const SIGNATURE_PREFIX: &str = "\u{2014} ";

/// A text is not in the expected format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(pub String);

pub(crate) fn malformed<T>(what: impl Into<String>) -> Result<T, FormatError> {
    Err(FormatError(what.into()))
}

/// Encodes a hash in Base64.
pub fn encode_hash(hash: &Digest) -> String {
    BASE64.encode(hash.as_bytes())
}

pub(crate) fn decode_hash(text: &str) -> Result<Digest, FormatError> {
    let bytes = BASE64.decode(text).ok().and_then(|b| b.try_into().ok());
    let bytes = bytes.ok_or_else(|| FormatError("a hash is not 32 bytes of Base64".into()))?;
    Ok(Digest::from_bytes(bytes))
}

/// Parses a decimal number without a sign or leading zeros.
pub(crate) fn decode_number(text: &str) -> Result<u64, FormatError> {
    let number = text.parse().ok().filter(|n: &u64| n.to_string() == text);
    number.map_or_else(|| malformed("a size or index is not a decimal number"), Ok)
}

/// Returns whether a text can be an origin or a key name.
pub(crate) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_graphic() && b != b'+')
}

/// The type of a key, which determines what it signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyType {
    /// Signs the checkpoint's text.
    Log = 0x01,
    /// Signs a time and the text.
    Cosigner = 0x04,
}

/// A named public key, written `NAME+ID+KEY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifierKey {
    /// The name on its signature lines.
    pub name: String,
    /// Its type.
    pub kind: KeyType,
    /// The Ed25519 public key.
    pub key: NodeId,
}

impl VerifierKey {
    fn id(&self) -> [u8; 4] {
        let kind = [self.kind as u8];
        let hash = Digest::of_parts(&[self.name.as_bytes(), b"\n", &kind, self.key.as_bytes()]);
        let [a, b, c, d, ..] = *hash.as_bytes();
        [a, b, c, d]
    }

    fn message(&self, note: &Note, time: u64) -> String {
        match self.kind {
            KeyType::Log => note.text(),
            KeyType::Cosigner => format!("cosignature/v1\ntime {time}\n{}", note.text()),
        }
    }

    /// Signs a checkpoint with this key's secret. A log key ignores `time`, in Unix seconds.
    pub fn sign(&self, note: &Note, secret: &Keypair, time: u64) -> SignatureLine {
        let mut bytes = self.id().to_vec();
        if self.kind == KeyType::Cosigner {
            bytes.extend(time.to_be_bytes());
        }
        bytes.extend(secret.sign(self.message(note, time).as_bytes()).as_bytes());
        let name = self.name.clone();
        SignatureLine { name, bytes }
    }

    /// Returns the time at which this key signed the checkpoint (0 for a log key), or `None` if it
    /// has no line.
    ///
    /// # Errors
    /// Fails if a line of this key is invalid.
    pub fn signed(&self, note: &Note) -> Result<Option<u64>, FormatError> {
        let (id, mut first) = (self.id(), None);
        for line in note.signatures.iter().filter(|l| l.name == self.name) {
            let Some(rest) = line.bytes.strip_prefix(&id) else {
                continue;
            };
            let Some(time) = self.verify(note, rest) else {
                return malformed(format!("the signature of {} is invalid", self.name));
            };
            first.get_or_insert(time);
        }
        Ok(first)
    }

    fn verify(&self, note: &Note, bytes: &[u8]) -> Option<u64> {
        let (time, signature) = match self.kind {
            KeyType::Log => (0, bytes),
            KeyType::Cosigner => {
                let (time, signature) = bytes.split_first_chunk()?;
                (u64::from_be_bytes(*time), signature)
            }
        };
        let signature = Signature::from_bytes(signature.try_into().ok()?);
        let message = self.message(note, time);
        let verified = self.key.verify_as_openssl(message.as_bytes(), &signature);
        verified.ok().map(|()| time)
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = BASE64.encode([&[self.kind as u8], &self.key.as_bytes()[..]].concat());
        let id = u32::from_be_bytes(self.id());
        write!(f, "{}+{id:08x}+{key}", self.name)
    }
}

impl FromStr for VerifierKey {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        let parse = || {
            let (name, rest) = text.split_once('+')?;
            let bytes = BASE64.decode(rest.split_once('+')?.1).ok()?;
            let (kind, key) = match bytes.split_first()? {
                (0x01, key) => (KeyType::Log, key),
                (0x04, key) => (KeyType::Cosigner, key),
                _ => return None,
            };
            let key = NodeId::from_bytes(key.try_into().ok()?);
            let name = name.to_owned();
            Some(Self { name, kind, key })
        };
        parse()
            .filter(|k| is_name(&k.name) && k.key.is_usable() && k.to_string() == text)
            .map_or_else(
                || malformed("not an Ed25519 verifier key (NAME+ID+KEY)"),
                Ok,
            )
    }
}

/// One signature of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignatureLine {
    name: String,
    bytes: Vec<u8>,
}

impl fmt::Display for SignatureLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = BASE64.encode(&self.bytes);
        write!(f, "{SIGNATURE_PREFIX}{} {bytes}", self.name)
    }
}

impl FromStr for SignatureLine {
    type Err = FormatError;

    fn from_str(line: &str) -> Result<Self, FormatError> {
        let parse = || {
            let (name, bytes) = line.strip_prefix(SIGNATURE_PREFIX)?.split_once(' ')?;
            let (name, bytes) = (name.to_owned(), BASE64.decode(bytes).ok()?);
            (is_name(&name) && bytes.len() > 4).then_some(Self { name, bytes })
        };
        parse().map_or_else(|| malformed("a signature line is malformed"), Ok)
    }
}

/// A checkpoint with its signatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The name of the log.
    pub origin: String,
    /// The number of entries and their root.
    pub tree: Tree,
    /// The signatures, not yet verified.
    pub signatures: Vec<SignatureLine>,
}

impl Note {
    /// Returns a checkpoint without signatures.
    pub fn new(origin: &str, tree: Tree) -> Self {
        Self {
            origin: origin.to_owned(),
            tree,
            signatures: vec![],
        }
    }

    fn text(&self) -> String {
        let root = encode_hash(&self.tree.root);
        format!("{}\n{}\n{root}\n", self.origin, self.tree.size)
    }

    /// Adds a line if it is a valid signature of `key`, and returns whether it was.
    pub fn add_verified(&mut self, key: &VerifierKey, line: SignatureLine) -> bool {
        let mut alone = Self::new(&self.origin, self.tree);
        alone.signatures.push(line);
        let is_valid = matches!(key.signed(&alone), Ok(Some(_)));
        if is_valid {
            self.signatures.append(&mut alone.signatures);
        }
        is_valid
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.text())?;
        self.signatures.iter().try_for_each(|l| writeln!(f, "{l}"))
    }
}

impl FromStr for Note {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        if text.len() > MAX_NOTE_BYTES {
            return malformed(format!("it is longer than {MAX_NOTE_BYTES} bytes"));
        }
        let lines = text.strip_suffix('\n').map(|t| t.split('\n'));
        let lines: Vec<&str> = lines.into_iter().flatten().collect();
        let [origin, size, root, "", signatures @ ..] = &lines[..] else {
            return malformed("expected an origin, a size, a root, an empty line and signatures");
        };
        if !is_name(origin) {
            return malformed("the origin is malformed");
        }
        if !(1..=MAX_SIGNATURES).contains(&signatures.len()) {
            return malformed(format!("expected 1 to {MAX_SIGNATURES} signatures"));
        }
        let (size, root) = (decode_number(size)?, decode_hash(root)?);
        let signatures = signatures.iter().map(|line| line.parse());
        Ok(Self {
            signatures: signatures.collect::<Result<_, _>>()?,
            ..Self::new(origin, Tree { size, root })
        })
    }
}

#[cfg(test)]
pub(crate) mod tests;
