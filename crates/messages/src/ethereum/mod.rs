//! Ethereum: sign requests in the form of Web3Signer's API.
//!
//! A [`SignRequest`] is parsed in one step. There is no other way to get a [`SigningRoot`]:
//!
//! ```
//! use interlock_messages::ethereum::{Network, SignRequest, parse_identifier};
//!
//! let network = Network::named("mainnet").ok_or("not built in")?;
//! let body = br#"{"type": "VALIDATOR_REGISTRATION", "validator_registration": {
//!     "fee_recipient": "0xabababababababababababababababababababab", "gas_limit": "60000000",
//!     "timestamp": 1797892470,
//!     "pubkey":
//!     "0xa99a76ed7796f7be22d5b7e85deeb7c5677e88e511e0b337618f8c4eb61349b4bf2d153f649f7b53359fe8b94a38e44c"}}"#;
//! match SignRequest::parse(body, &network) {
//!     // Ask the guard cluster for message.intent(), then sign message.signing_root().
//!     Ok(SignRequest::Slashable(message)) => println!("{}", message.intent()),
//!     // Sign message.signing_root().
//!     Ok(SignRequest::Unslashable(message)) => println!("{}", message.type_name()),
//!     // Answer error.status(), and say why.
//!     Err(error) => println!("{} {error}", error.status()),
//! }
//! // The last part of the path. Its error comes after those of the body, and so does a key that is not there.
//! assert_eq!(parse_identifier("0x01").map_err(|error| error.status()), Err(404));
//! # Ok::<(), &str>(())
//! ```
//!
//! [`Network::of_chain`] finds a network by the chain identity of a key. For a network that is not built in, use
//! [`Network::from_config`].

mod containers;
mod effect;
mod forms;
mod network;
mod request;
mod request_error;
mod signing_root;
mod ssz;

pub use effect::{Address, Effect};
pub use network::{AHEAD_MAX_S, EthereumEpoch, ForkDate, Network, NetworkError, Slot};
pub use request::{
    PUBLIC_KEY_BYTES, REQUEST_MAX_BYTES, SignRequest, SlashableMessage, UnslashableMessage, exact_message,
    parse_identifier,
};
pub use request_error::RequestError;
pub use signing_root::SigningRoot;
