//! Changes values in a node's `config.toml` and keeps the rest. An unknown setting is an error, so that a renamed
//! setting is not silently ignored.

use std::collections::BTreeMap;

use crate::ports::{NoFreePort, free_port};

const LOCAL_HOSTS: [&str; 4] = ["", "localhost", "127.0.0.1", "0.0.0.0"];

/// The file has no such setting.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("no setting {key} in section [{section}] of the node's config.toml")]
pub struct ConfigError {
    section: String,
    key: String,
}

/// Replaces the value of `key` in `[section]` (the empty section is the top of the file) by `value`, written as TOML.
pub fn set_value(text: &str, section: &str, key: &str, value: &str) -> Result<String, ConfigError> {
    let mut current = String::new();
    let mut found = false;
    let mut lines = Vec::new();
    for line in text.lines() {
        if let Some(header) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            current = header.to_owned();
        }
        // Sei writes names with hyphens.
        let name = line.split_once('=').map(|(name, _)| name.trim());
        let name = name.filter(|name| current == section && name.replace('-', "_") == key);
        found |= name.is_some();
        lines.push(name.map_or_else(|| line.to_owned(), |name| format!("{name} = {value}")));
    }
    if !found {
        return Err(ConfigError { section: section.to_owned(), key: key.to_owned() });
    }
    lines.push(String::new());
    Ok(lines.join("\n"))
}

/// Gives each local address in a TOML text a free port, because the servers of several nodes share one host. `moved`
/// has the new ports of one home, so that its addresses still refer to each other.
pub(super) fn move_ports(text: &str, moved: &mut BTreeMap<u16, u16>) -> Result<String, NoFreePort> {
    let mut changed = String::new();
    for line in text.lines() {
        let Some((before, port, after)) = local_port(line) else {
            changed += &format!("{line}\n");
            continue;
        };
        let free = match moved.get(&port) {
            Some(free) => *free,
            None => free_port()?,
        };
        moved.insert(port, free);
        changed += &format!("{before}:{free}{after}\n");
    }
    Ok(changed)
}

/// Splits a line such as `address = "tcp://localhost:1317"` at its port.
fn local_port(line: &str) -> Option<(&str, u16, &str)> {
    let (address, after) = line.split_at(line.rfind(['"', '\''])?);
    let (before, port) = address.rsplit_once(':')?;
    let host = before.rsplit(['"', '\'', '/']).next()?;
    let is_setting = !line.trim_start().starts_with('#');
    (is_setting && LOCAL_HOSTS.contains(&host)).then_some((before, port.parse().ok()?, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "laddr = \"a\"\n[rpc]\n# laddr = \"x\"\nladdr = \"b\"\n[p2p]\nladdr = \"c\"\n";

    #[test]
    fn only_the_named_section_changes() {
        let changed = set_value(TEXT, "rpc", "laddr", "\"z\"").unwrap();
        assert_eq!(changed, TEXT.replace("\"b\"", "\"z\""));
        assert_eq!(set_value(TEXT, "", "laddr", "1").unwrap(), TEXT.replacen("\"a\"", "1", 1));
    }

    #[test]
    fn a_name_keeps_its_hyphens() {
        let changed = set_value("[p2p]\npersistent-peers = ''\n", "p2p", "persistent_peers", "'a'");
        assert_eq!(changed.unwrap(), "[p2p]\npersistent-peers = 'a'\n");
    }

    #[test]
    fn each_local_port_moves_and_equal_ones_stay_equal() {
        let text = |first: u16, second: u16| {
            format!(
                "a = \"tcp://localhost:{first}\"\nb = '0.0.0.0:{second}' # note\nc = \":{first}\"\n\
                 # d = \"127.0.0.1:80\"\ne = \"id@192.0.2.1:26656\"\nf = \"*:info\"\ng = 26657\n"
            )
        };
        let mut moved = BTreeMap::new();
        let changed = move_ports(&text(1317, 9090), &mut moved).unwrap();
        assert_eq!(changed, text(moved[&1317], moved[&9090]));
        assert_eq!(moved.len(), 2);
        assert_ne!(changed, move_ports(&text(1317, 9090), &mut BTreeMap::new()).unwrap());
    }

    #[test]
    fn an_unknown_setting_is_refused() {
        let error = set_value(TEXT, "rpc", "port", "1").unwrap_err();
        assert_eq!(error.to_string(), "no setting port in section [rpc] of the node's config.toml");
    }
}
