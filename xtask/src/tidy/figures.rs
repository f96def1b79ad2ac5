//! The figures of the README are those of the measurements.

use super::{Problem, SourceFile};

const README: &str = "README.md";
const MEASUREMENTS: &str = "docs/measurements.md";

/// A figure of the README, and the cell that has it.
struct Figure {
    /// `{n}` stands for the number as it is, and `{s}` for milliseconds as seconds with one decimal.
    words: &'static str,
    /// The start of the first cell of its row.
    row: &'static str,
    /// The first cell is number 0.
    column: usize,
}

const FIGURES: [Figure; 12] = [
    Figure { words: "{s} s after a signer is killed", row: "`signer_killed`", column: 1 },
    Figure { words: "{s} s after it is cut off", row: "`signer_cut_off`", column: 1 },
    Figure { words: "continues after {s} s", row: "`leader_and_signer_killed`", column: 1 },
    Figure { words: "this takes {s} s", row: "`leader_and_signer_killed`", column: 5 },
    Figure { words: "vote takes {n} ms", row: "One vote", column: 1 },
    Figure { words: "{n} ms from each of them", row: "The same, 20 chains", column: 1 },
    Figure { words: "a vote takes {n} ms, and", row: "The same, 20 chains", column: 2 },
    Figure { words: "with Horcrux {n} ms", row: "The same, 20 chains", column: 3 },
    Figure { words: "signer costs {n} s", row: "No signature after", column: 2 },
    Figure { words: "with Horcrux {n} s", row: "No signature after", column: 3 },
    Figure { words: "at most {n} block when a process was killed", row: "A signer, an agent", column: 2 },
    Figure { words: "{n} when a site lost power", row: "A site loses power", column: 2 },
];

pub(super) fn check(files: &[SourceFile]) -> Vec<Problem> {
    let text = |path| files.iter().find(|file| file.path == path).map_or("", |file| &file.text);
    FIGURES.iter().filter_map(|figure| figure.problem(text(README), text(MEASUREMENTS))).collect()
}

impl Figure {
    fn problem(&self, readme: &str, measurements: &str) -> Option<Problem> {
        let Some(words) = self.measured(measurements) else {
            let message = format!("the row {:?} lacks a figure of the README; see {}", self.row, file!());
            return Some(Problem::new(MEASUREMENTS, 1, message));
        };
        let is_there = readme.replace('\n', " ").contains(&format!(" {words}"));
        (!is_there).then(|| Problem::new(README, 1, format!("write {words:?}, as in {MEASUREMENTS}")))
    }

    fn measured(&self, measurements: &str) -> Option<String> {
        let mut rows = measurements.lines().filter_map(|line| line.strip_prefix("| "));
        let cell = rows.find(|row| row.starts_with(self.row))?.split('|').nth(self.column)?;
        let number = cell.trim().trim_end_matches(" ms").trim_end_matches(" s");
        let seconds = number.parse::<f64>().ok()? / 1e3;
        Some(self.words.replace("{n}", number).replace("{s}", &format!("{seconds:.1}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_on_one_side_is_a_problem() {
        let figure = Figure { words: "{s} s later", row: "kill", column: 2 };
        let wrong_file = |readme, table| figure.problem(readme, table).map(|problem| problem.path);
        let table = "| stop | 1 | 2 |\n| kill -9 | 111 | 2053 ms |";

        assert_eq!(wrong_file("It signs 2.1 s\nlater.", table), None);
        assert_eq!(wrong_file("It signs 12.1 s later.", table).unwrap(), README);
        assert_eq!(wrong_file("It signs 2.1 s later.", "| kill | 111 | 2300 |").unwrap(), README);
        assert_eq!(wrong_file("It signs 2.1 s later.", "| kill | 111 |").unwrap(), MEASUREMENTS);
    }
}
