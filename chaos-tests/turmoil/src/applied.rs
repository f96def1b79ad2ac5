//! What the nodes applied, read from their disks and said in the checker's words.

use interlock_checker::{Event, History};
use interlock_core::LogPosition;
use interlock_disk::SimDisk;
use interlock_store::{AuditReader, ChainCheck};
use std::path::Path;
use std::sync::Arc;

/// Records of one page.
const PAGE: usize = 10_000;

/// Adds the trail of one node, read from its disk.
///
/// # Errors
/// What does not read, in words.
pub(crate) fn add_trail(history: &mut History, node: u64, disk: &SimDisk, data: &Path) -> Result<(), String> {
    let reader =
        AuditReader::of_directory(Arc::new(disk.clone()), data).map_err(|error| error.to_string())?;
    let mut check = ChainCheck::default();
    let mut from = LogPosition { log_index: 0, item: 0 };
    let source = format!("audit trail of node {node}");
    loop {
        let page = reader.page(from, PAGE, None).map_err(|error| error.to_string())?;
        if let Some(damage) = page.damage.first() {
            return Err(damage.clone());
        }
        for stored in &page.records {
            check.add(stored);
            let record = &stored.record;
            let at_ns = record.applied_at_ms.unwrap_or(0).saturating_mul(1_000_000);
            let said = interlock_chaos::trail::applied(
                node,
                record.at,
                &record.chain,
                &record.command,
                &record.verdict,
            );
            history.push(at_ns, source.clone(), Event::Applied(said.map_err(|error| error.to_string())?));
        }
        from = page.next;
        if page.end {
            break;
        }
    }
    let report = check.finish();
    if !report.holds() {
        return Err(format!("the audit chain does not hold: {:?}", report.breaks));
    }
    if let Some(trail) = interlock_chaos::trail::extent(node, &report) {
        history.push(0, source, Event::Trail(trail));
    }
    Ok(())
}
