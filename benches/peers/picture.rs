//! The report as bars: a panel for each column, and in it a group for each load.

use std::fmt::Write;

use crate::LOADS;
use crate::load::Load;
use crate::report::{COLUMNS, Column, Report};

/// Colours that can be told apart by everybody.
const COLOURS: [&str; 5] = ["#0072b2", "#56b4e9", "#e69f00", "#d55e00", "#009e73"];

const PANELS_PER_ROW: usize = 3;
const LEFT: f64 = 90.0;
const PANEL_WIDTH: f64 = 270.0;
const BAR_WIDTH_MAX: f64 = 160.0;
const BAR: f64 = 14.0;
const GAP: f64 = 12.0;
const HEADING: f64 = 28.0;

pub fn svg(report: &Report) -> String {
    let (mut body, mut top) = (String::new(), 0.0);
    for columns in COLUMNS.chunks(PANELS_PER_ROW) {
        top = row(&mut body, report, columns, top);
    }
    for (store, colour) in report.stores().iter().zip(COLOURS) {
        bar(&mut body, (LEFT, top), BAR, colour, store);
        top += BAR;
    }
    let (width, height) = (LEFT + PANEL_WIDTH * PANELS_PER_ROW as f64, top + GAP);
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {height}' font-family='sans-serif' font-size='12'>\n\
         <rect width='{width}' height='{height}' fill='white'/>\n{body}</svg>\n"
    )
}

/// Draws panels side by side, and returns where they end.
fn row(svg: &mut String, report: &Report, columns: &[Column], mut top: f64) -> f64 {
    let panels = || (0..).map(|at| LEFT + PANEL_WIDTH * f64::from(at)).zip(columns);
    top += HEADING;
    for (left, (heading, ..)) in panels() {
        let heading = format!("<tspan font-weight='bold'>{heading}</tspan>");
        text(svg, left, top - 8.0, &heading);
    }
    for load in LOADS {
        let name = format!("{} {} × {}", load.request, load.connections, load.depth);
        text(svg, 8.0, top + BAR, &name);
        panels().for_each(|(left, column)| group(svg, report, load, *column, (left, top)));
        top += BAR * report.stores_with(load).count() as f64 + GAP;
    }
    top
}

/// The longest bar of a group has the whole width.
fn group(svg: &mut String, report: &Report, load: Load, column: Column, (x, mut y): (f64, f64)) {
    let figure = |store: &&'static str| report.median(store, load, column.1);
    let most = report.stores().iter().map(figure).fold(f64::MIN_POSITIVE, f64::max);
    for (store, colour) in report.stores().iter().zip(COLOURS).filter(|(store, _)| !figure(store).is_nan()) {
        let width = BAR_WIDTH_MAX * figure(store) / most;
        bar(svg, (x, y), width, colour, &report.cell(store, load, column));
        y += BAR;
    }
}

// A string takes every write.

fn bar(svg: &mut String, (x, y): (f64, f64), width: f64, colour: &str, label: &str) {
    let height = BAR - 2.0;
    let _ = writeln!(svg, "<rect x='{x}' y='{y:.1}' width='{width:.1}' height='{height}' fill='{colour}'/>");
    text(svg, x + width + 6.0, y + 11.0, label);
}

fn text(svg: &mut String, x: f64, y: f64, text: &str) {
    let _ = writeln!(svg, "<text x='{x:.1}' y='{y:.1}'>{text}</text>");
}
