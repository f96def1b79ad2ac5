//! Reads `node.toml`.

use crate::base::error::CliError;
use interlock_command::config::{ConfigFile, require_tls};
use interlock_node::NodeConfig;
use std::path::Path;

pub(crate) fn read(path: &Path) -> Result<(ConfigFile, NodeConfig), CliError> {
    let (file, mut config) = ConfigFile::read::<NodeConfig>(path)?;
    config.check().map_err(|error| file.wrong(error.to_string()))?;
    config.tls = config.tls.relative_to(file.directory());
    require_tls(&file, &config.tls)?;
    if let Some(token_file) = &mut config.metrics.token_file {
        file.resolve(token_file);
    }
    for webhook in &mut config.webhook {
        let files = [&mut webhook.ca_file, &mut webhook.token_file, &mut webhook.url_file];
        files.into_iter().flatten().for_each(|named| file.resolve(named));
    }
    file.resolve(&mut config.data_dir);
    file.require_parent("data_dir", &config.data_dir)?;
    Ok((file, config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_relative_path_starts_at_the_configuration() {
        let scratch = tempfile::tempdir().unwrap();
        let text = "node_id = 1\ndata_dir = 'data'\ntls = { ca = 'ca', cert = 'cert', key = 'key' }\n\
                    listen = { peers = '127.0.0.1:7400', clients = '127.0.0.1:7401' }\n\
                    member = [{ id = 1, peer_address = '127.0.0.1:7400', client_address = '127.0.0.1:7401' }]\n\
                    metrics = { token_file = 'metrics' }\n\
                    webhook = { url_file = 'url', token_file = 'token', ca_file = 'roots' }\n";
        for name in ["node.toml", "ca", "cert", "key"] {
            std::fs::write(scratch.path().join(name), text).unwrap();
        }
        let (_, config) = read(&scratch.path().join("node.toml")).unwrap();
        let at = |name: &str| scratch.path().join(name);
        let found = [config.data_dir, config.tls.ca, config.tls.cert, config.tls.key];
        assert_eq!(found, ["data", "ca", "cert", "key"].map(at));
        let webhook = config.webhook[0].clone();
        let found = [config.metrics.token_file, webhook.url_file, webhook.token_file, webhook.ca_file];
        assert_eq!(found, ["metrics", "url", "token", "roots"].map(at).map(Some));
    }
}
