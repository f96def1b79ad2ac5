//! Latency against load, as a self-contained SVG image.

use std::fmt::Write;

const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 420.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = 150.0;
const TOP: f64 = 40.0;
const BOTTOM: f64 = 50.0;
const COLOURS: [&str; 6] = ["#4c78a8", "#f58518", "#54a24b", "#e45756", "#72b7b2", "#b279a2"];

/// One measurement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Point {
    /// Calls per second.
    pub per_second: f64,
    pub latency_us: f64,
}

/// Measurements of one thing.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    pub name: String,
    /// Its measurements, in the order of the line.
    pub points: Vec<Point>,
}

/// Each axis starts at the power of ten below the smallest value, and ends at the one above the largest.
struct Axis {
    from: i32,
    to: i32,
    start: f64,
    end: f64,
}

impl Axis {
    fn over(values: impl Iterator<Item = f64>, start: f64, end: f64) -> Self {
        let logs: Vec<f64> = values.filter(|value| *value > 0.0).map(f64::log10).collect();
        let low = logs.iter().copied().fold(f64::INFINITY, f64::min);
        let high = logs.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        let (from, to) = if logs.is_empty() { (0, 1) } else { (low.floor() as i32, high.ceil() as i32) };
        Self { from, to: to.max(from + 1), start, end }
    }

    fn at(&self, value: f64) -> f64 {
        let share = (value.log10() - f64::from(self.from)) / f64::from(self.to - self.from);
        self.start + share * (self.end - self.start)
    }

    fn powers(&self) -> impl Iterator<Item = f64> + '_ {
        (self.from..=self.to).map(|power| 10_f64.powi(power))
    }
}

/// Draws the series with two logarithmic axes. Values of zero are omitted, because such axes cannot show them.
#[must_use]
pub fn latency_against_load(title: &str, series: &[Series]) -> String {
    let points = || series.iter().flat_map(|series| &series.points);
    let across = Axis::over(points().map(|point| point.per_second), LEFT, WIDTH - RIGHT);
    let up = Axis::over(points().map(|point| point.latency_us), HEIGHT - BOTTOM, TOP);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" font-family=\"sans-serif\" \
         font-size=\"12\">\n<rect width=\"{WIDTH}\" height=\"{HEIGHT}\" fill=\"white\"/>\n\
         <text x=\"{LEFT}\" y=\"22\" font-size=\"15\">{}</text>\n",
        escaped(title)
    );
    draw_axes(&mut svg, &across, &up);
    for (index, series) in series.iter().enumerate() {
        draw_series(&mut svg, series, index, &across, &up);
    }
    svg.push_str("</svg>\n");
    svg
}

fn draw_axes(svg: &mut String, across: &Axis, up: &Axis) {
    let (bottom, right) = (HEIGHT - BOTTOM, WIDTH - RIGHT);
    for value in across.powers() {
        let x = across.at(value);
        put(svg, format_args!("<path d=\"M{x:.1} {TOP}V{bottom}\" stroke=\"#ddd\"/>"));
        let y = bottom + 18.0;
        put(svg, format_args!("<text x=\"{x:.1}\" y=\"{y}\" text-anchor=\"middle\">{value}</text>"));
    }
    for value in up.powers() {
        let y = up.at(value);
        put(svg, format_args!("<path d=\"M{LEFT} {y:.1}H{right}\" stroke=\"#ddd\"/>"));
        let (x, y) = (LEFT - 8.0, y + 4.0);
        put(svg, format_args!("<text x=\"{x}\" y=\"{y:.1}\" text-anchor=\"end\">{value}</text>"));
    }
    let (middle, y) = ((LEFT + right) / 2.0, HEIGHT - 12.0);
    put(svg, format_args!("<text x=\"{middle}\" y=\"{y}\" text-anchor=\"middle\">calls per second</text>"));
    let middle = (TOP + bottom) / 2.0;
    put(
        svg,
        format_args!(
            "<text transform=\"translate(16 {middle}) rotate(-90)\" text-anchor=\"middle\">latency, us</text>"
        ),
    );
}

fn draw_series(svg: &mut String, series: &Series, index: usize, across: &Axis, up: &Axis) {
    let colour = COLOURS[index % COLOURS.len()];
    let drawable = series.points.iter().filter(|point| point.per_second > 0.0 && point.latency_us > 0.0);
    let places: Vec<(f64, f64)> =
        drawable.map(|point| (across.at(point.per_second), up.at(point.latency_us))).collect();
    let line: Vec<String> = places.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
    put(
        svg,
        format_args!(
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>",
            line.join(" ")
        ),
    );
    for (x, y) in places {
        put(svg, format_args!("<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\" fill=\"{colour}\"/>"));
    }
    let (x, y) = (WIDTH - RIGHT + 12.0, TOP + 14.0 + 20.0 * index as f64);
    let name = escaped(&series.name);
    put(svg, format_args!("<text x=\"{x}\" y=\"{y}\" fill=\"{colour}\">{name}</text>"));
}

fn put(svg: &mut String, element: std::fmt::Arguments<'_>) {
    // Writing to a string never fails.
    let _infallible = writeln!(svg, "{element}");
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(name: &str, points: &[(f64, f64)]) -> Series {
        let points = points
            .iter()
            .map(|(per_second, latency_us)| Point { per_second: *per_second, latency_us: *latency_us });
        Series { name: name.to_owned(), points: points.collect() }
    }

    #[test]
    fn every_point_has_its_place_inside_the_axes() {
        let svg = latency_against_load(
            "a < b",
            &[series("one", &[(100.0, 250.0), (1000.0, 900.0)]), series("two & three", &[(50.0, 3000.0)])],
        );
        assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
        assert_eq!(svg.matches("<circle").count(), 3);
        assert!(svg.contains("a &lt; b") && svg.contains("two &amp; three"));
        // 100 calls and 1000 us are on grid lines: 10 to 1000 on the x-axis, 100 to 10000 on the y-axis.
        assert!(svg.contains("cx=\"340.0\""), "{svg}");
    }

    #[test]
    fn zero_is_left_out_and_nothing_is_no_error() {
        let svg = latency_against_load("empty", &[series("one", &[(0.0, 0.0)])]);
        assert_eq!(svg.matches("<circle").count(), 0);
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
    }
}
