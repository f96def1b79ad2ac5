//! The order in which people expect names.

/// Gives all numbers in a name the same width, so that `val-2` comes before `val-10`.
pub fn sort_name(name: &str) -> Vec<u8> {
    const WIDTH: usize = 20;
    let mut padded = Vec::new();
    for part in name.as_bytes().chunk_by(|one, other| one.is_ascii_digit() == other.is_ascii_digit()) {
        if part.iter().all(u8::is_ascii_digit) {
            padded.resize(padded.len() + WIDTH.saturating_sub(part.len()), b'0');
        }
        padded.extend_from_slice(part);
    }
    padded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_names_sort_by_their_value() {
        let mut names = ["val-10", "val-2b", "val", "val-2", "eth-11", "val-1"];
        names.sort_by_key(|name| sort_name(name));
        assert_eq!(names, ["eth-11", "val", "val-1", "val-2", "val-2b", "val-10"]);
    }
}
