//! The address of a node: `tcp://host:port`, `tcp://<peer id>@host:port`, `noise://<peer id>@host:port` or
//! `unix:///path`.

use crate::noise::NoiseId;
use crate::peer_id::PeerId;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// The address of a validator node's remote-signer socket, written as in the node's `priv_validator_laddr`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// Encrypted by SecretConnection.
    Tcp {
        /// The only accepted peer. A standard node creates a new key at each start, so its ID cannot be pinned. The ID
        /// of a proxy can.
        peer_id: Option<PeerId>,
        /// Name or IP address, without the brackets of IPv6.
        host: String,
        /// For a listener, zero lets the system choose.
        port: u16,
    },
    /// Encrypted with the Noise protocol, from CometBFT 0.40 on. Each side knows the other's identity.
    Noise {
        /// The other side: in the configuration of a signer, this is the node. In the configuration of a node, it is
        /// the signer.
        peer_id: NoiseId,
        /// Name or IP address, without the brackets of IPv6.
        host: String,
        /// For a listener, zero lets the system choose.
        port: u16,
    },
    /// Not encrypted: only the permissions of the file protect it. The path is absolute.
    Unix { path: PathBuf },
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("address {address:?}{problem}")]
pub struct AddressError {
    address: String,
    /// Continues the sentence, so it begins with a space or a colon.
    problem: String,
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text).map_err(|problem| AddressError { address: text.to_owned(), problem })
    }
}

fn parse(text: &str) -> Result<Address, String> {
    match text.split_once("://") {
        Some(("unix", path)) if path.len() < 2 || !path.starts_with('/') => {
            Err(": the socket path must be absolute, as in unix:///run/node/signer.sock".to_owned())
        }
        Some(("unix", path)) => Ok(Address::Unix { path: path.into() }),
        Some(("noise", rest)) => {
            let pinned = rest.split_once('@').and_then(|(id, after)| Some((id.parse().ok()?, after)));
            let (peer_id, after) = pinned.ok_or(
                ": use noise://PEER_ID@host:port; `cometbft show-node-id --libp2p` prints the peer ID of the node",
            )?;
            let (host, port) = split_host_and_port(after)?;
            Ok(Address::Noise { peer_id, host, port })
        }
        Some(("tcp", rest)) => {
            let (id, after) = rest.split_once('@').unzip();
            let parse_id =
                |id: &str| id.parse().map_err(|_| format!(": peer id {id:?} is not 40 hexadecimal digits"));
            let peer_id = id.map(parse_id).transpose()?;
            let (host, port) = split_host_and_port(after.unwrap_or(rest))?;
            Ok(Address::Tcp { peer_id, host, port })
        }
        _ => Err(" has no supported scheme; use tcp://host:port or unix:///path".to_owned()),
    }
}

fn split_host_and_port(text: &str) -> Result<(String, u16), String> {
    let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let host = match host.strip_prefix('[').map(|rest| rest.strip_suffix(']')) {
        Some(Some(inner)) => inner,
        None if !host.contains(':') && !host.contains(']') => host,
        Some(None) | None => return Err(": put an IPv6 host in brackets, as in tcp://[::1]:26659".to_owned()),
    };
    if host.is_empty() {
        return Err(" has no host; use tcp://host:port".to_owned());
    }
    let wrong = |_| format!(" has no valid port ({port:?}); use tcp://host:port with a port from 0 to 65535");
    Ok((host.to_owned(), port.parse().map_err(wrong)?))
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (start, host, port) = match self {
            Self::Unix { path } => return write!(formatter, "unix://{}", path.display()),
            Self::Noise { peer_id, host, port } => (format!("noise://{peer_id}@"), host, port),
            Self::Tcp { peer_id: None, host, port } => ("tcp://".to_owned(), host, port),
            Self::Tcp { peer_id: Some(id), host, port } => (format!("tcp://{id}@"), host, port),
        };
        if host.contains(':') {
            write!(formatter, "{start}[{host}]:{port}")
        } else {
            write!(formatter, "{start}{host}:{port}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "00112233445566778899aabbccddeeff00112233";
    const NOISE_ID: &str = "12D3KooWRawPbxPtP1eZaJpumGnyWX2DcUyd3RQnydr3eAto4Az7";

    #[test]
    fn what_parses_prints_the_same() {
        let pinned = format!("tcp://{ID}@node-a:26659");
        let noise = format!("noise://{NOISE_ID}@[::1]:26659");
        for text in ["tcp://127.0.0.1:26659", "tcp://[::1]:0", "unix:///run/a/signer.sock", &pinned, &noise] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        let Address::Tcp { peer_id, host, port } = pinned.parse().unwrap() else { panic!("not tcp") };
        assert_eq!((peer_id.unwrap().to_string().as_str(), host.as_str(), port), (ID, "node-a", 26_659));
    }

    #[test]
    fn each_mistake_has_its_own_error() {
        for (text, problem) in [
            ("127.0.0.1:26659", " has no supported scheme"),
            ("noise://1.2.3.4:1", ": use noise://PEER_ID@"),
            ("noise://id@1.2.3.4:1", ": use noise://PEER_ID@"),
            (&format!("noise://{ID}@1.2.3.4:1"), ": use noise://PEER_ID@"),
            (&format!("noise://{NOISE_ID}@1.2.3.4"), " has no valid port (\"\")"),
            ("tcp://:26659", " has no host"),
            ("tcp://node-a", " has no valid port (\"\")"),
            ("tcp://node-a:65536", " has no valid port (\"65536\")"),
            ("tcp://::1:26659", ": put an IPv6 host in brackets"),
            ("tcp://[::1:26659", ": put an IPv6 host in brackets"),
            ("tcp://abc@node-a:1", ": peer id \"abc\" is not"),
            ("unix://run/signer.sock", ": the socket path must be absolute"),
            ("unix:///", ": the socket path must be absolute"),
        ] {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("address {text:?}{problem}")), "{error}");
        }
    }
}
