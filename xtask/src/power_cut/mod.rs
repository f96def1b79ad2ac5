//! `cargo xtask power-cut`: power cuts and kills on several layers. A test program of the tested crate runs each layer.
//!
//! It prints one JSON line with the number of cuts and kills, of checked acknowledgements, and of lost ones. It is an
//! error if a requested layer did not run, or did not detect a planted bug. `crates/store/tests/power_cut` and
//! `chaos-tests/tests/kills` describe the layers.

mod layers;
mod options;

use layers::{Layer, LayerReport};
pub(crate) use options::Options;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{Format, Missing, Outcome};

/// A planted bug must be detected within this many cuts.
const PROOF_CUTS: u64 = 2_000;
const PROOF_FILE_SYSTEM_CUTS: u64 = 100;

/// Bugs that a layer must detect, with their names in the test program. Real file systems often hide a missing sync of
/// a directory, so only the simulated layer must detect that. sled needs real files.
const PLANTED: [(Layer, &str); 6] = [
    (Layer::Simulated, "acknowledge-before-sync"),
    (Layer::Simulated, "no-directory-sync"),
    (Layer::Ext4, "acknowledge-before-sync"),
    (Layer::Ext4, "sled"),
    (Layer::Xfs, "acknowledge-before-sync"),
    (Layer::Xfs, "sled"),
];

/// The command.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let mut reports = Vec::new();
    for layer in &options.layers {
        reports.push(layer.run(options.count_for(*layer), options.seed)?);
    }
    let noticed = if options.prove { prove(&options.layers)? } else { Vec::new() };
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(&summary(&reports, &noticed))?),
        Format::Table => print!("{}", table(&reports, &noticed)),
    }
    verdict(&reports)
}

/// A planted bug, and the cut at which it was detected.
struct Noticed {
    layer: Layer,
    planted: &'static str,
    cut: u64,
}

fn prove(layers: &[Layer]) -> Outcome<Vec<Noticed>> {
    let mut noticed = Vec::new();
    for (layer, planted) in PLANTED.into_iter().filter(|(layer, _)| layers.contains(layer)) {
        let cuts = if layer == Layer::Simulated { PROOF_CUTS } else { PROOF_FILE_SYSTEM_CUTS };
        match layer.run_planted(cuts, planted)? {
            LayerReport::Ran { count, lost, .. } if lost > 0 => {
                noticed.push(Noticed { layer, planted, cut: count });
            }
            LayerReport::Ran { count, .. } => {
                let name = layer.name();
                return Err(format!("layer {name} does not notice {planted} within {count} cuts").into());
            }
            // The layer itself reports this.
            LayerReport::NotRun { .. } => {}
        }
    }
    Ok(noticed)
}

/// A failure of one layer counts more than another layer that did not run.
fn verdict(reports: &[LayerReport]) -> Outcome<()> {
    let mut missing = None;
    for report in reports {
        match report {
            LayerReport::NotRun { layer, reason } => {
                missing = Some(Missing(format!("layer {} did not run: {reason}", layer.name())));
            }
            LayerReport::Ran { layer, lost, first_loss, .. } if *lost > 0 => {
                let loss = first_loss.as_deref().unwrap_or("it does not say what");
                return Err(format!("layer {}: {lost} lost: {loss}", layer.name()).into());
            }
            LayerReport::Ran { layer, acknowledged: 0, .. } => {
                return Err(
                    format!("layer {} acknowledged nothing, so it proves nothing", layer.name()).into()
                );
            }
            LayerReport::Ran { .. } => {}
        }
    }
    missing.map_or(Ok(()), |missing| Err(missing.into()))
}

/// The JSON line. The fields have this order.
#[derive(Debug, Serialize)]
struct Summary {
    /// Cuts on the simulated disk. Those on real file systems are counted with their layers.
    cuts: u64,
    kills: u64,
    /// In all layers.
    acknowledged: u64,
    lost: u64,
    layers: Map<String, Value>,
    noticed: Vec<Value>,
}

/// The counts over all layers, then each layer alone.
fn summary(reports: &[LayerReport], noticed: &[Noticed]) -> Summary {
    let (mut cuts, mut kills, mut all_acknowledged, mut all_lost) = (0, 0, 0, 0);
    let mut layers = Map::new();
    for report in reports {
        let (layer, value) = match report {
            LayerReport::Ran { layer, count, acknowledged, lost, first_loss } => {
                match layer {
                    Layer::Kills => kills += count,
                    Layer::Simulated => cuts += count,
                    Layer::Ext4 | Layer::Xfs => {}
                }
                all_acknowledged += acknowledged;
                all_lost += lost;
                let unit = layer.unit();
                (
                    layer,
                    json!({unit: count, "acknowledged": acknowledged, "lost": lost, "first_loss": first_loss}),
                )
            }
            LayerReport::NotRun { layer, reason } => (layer, json!({"not_run": reason})),
        };
        layers.insert(layer.name().to_owned(), value);
    }
    let noticed: Vec<Value> = noticed
        .iter()
        .map(|Noticed { layer, planted, cut }| json!({"layer": layer.name(), "planted": planted, "at_cut": cut}))
        .collect();
    Summary { cuts, kills, acknowledged: all_acknowledged, lost: all_lost, layers, noticed }
}

fn table(reports: &[LayerReport], noticed: &[Noticed]) -> String {
    let mut text =
        format!("{:<10} {:>8} {:>6} {:>13} {:>5}\n", "layer", "cuts", "kills", "acknowledged", "lost");
    for report in reports {
        text += &match report {
            LayerReport::Ran { layer, count, acknowledged, lost, .. } => {
                let (cuts, kills) = if *layer == Layer::Kills {
                    ("-".to_owned(), count.to_string())
                } else {
                    (count.to_string(), "-".to_owned())
                };
                format!("{:<10} {cuts:>8} {kills:>6} {acknowledged:>13} {lost:>5}\n", layer.name())
            }
            LayerReport::NotRun { layer, reason } => format!("{:<10} skipped: {reason}\n", layer.name()),
        };
    }
    for Noticed { layer, planted, cut } in noticed {
        text += &format!("{:<10} notices {planted} at cut {cut}\n", layer.name());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ran(layer: Layer, count: u64, lost: u64) -> LayerReport {
        LayerReport::Ran { layer, count, acknowledged: 10 * count, lost, first_loss: None }
    }

    #[test]
    fn the_line_counts_all_layers_and_names_each() {
        let reports = [ran(Layer::Simulated, 7, 0), ran(Layer::Ext4, 2, 0), ran(Layer::Kills, 3, 0)];
        let noticed = [Noticed { layer: Layer::Ext4, planted: "sled", cut: 1 }];
        let summary = summary(&reports, &noticed);
        let line = serde_json::to_string(&summary).unwrap();
        assert!(line.starts_with(r#"{"cuts":7,"kills":3,"acknowledged":120,"lost":0,"layers":{"#), "{line}");
        assert_eq!(summary.layers["ext4"]["cuts"], 2);
        assert_eq!(summary.layers["kills"]["kills"], 3);
        assert_eq!(summary.noticed[0]["planted"], "sled");
        verdict(&reports).unwrap();
    }

    #[test]
    fn a_loss_a_layer_that_did_not_run_and_one_without_acknowledgements_are_errors() {
        let lost = verdict(&[ran(Layer::Simulated, 7, 0), ran(Layer::Kills, 3, 1)]).unwrap_err();
        assert!(lost.to_string().contains("layer kills: 1 lost"), "{lost}");
        let not_run = LayerReport::NotRun { layer: Layer::Xfs, reason: "no loop device".to_owned() };
        assert!(table(std::slice::from_ref(&not_run), &[]).contains("skipped: no loop device"));
        let error = verdict(&[not_run]).unwrap_err().to_string();
        assert_eq!(error, "layer xfs did not run: no loop device");
        assert!(verdict(&[ran(Layer::Simulated, 0, 0)]).is_err());
    }
}
