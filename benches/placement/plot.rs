//! Figure 8 as an SVG, drawn like the paper's: sizes on a logarithmic axis, its points as circles.

use std::fmt::Write;

use crate::figure8::{self, Curve};

/// The colours of the curves, which can be told apart by everybody.
const COLOURS: [&str; 4] = ["#d55e00", "#e69f00", "#0072b2", "#009e73"];

const STEP: f64 = 60.0;
const LEFT: f64 = 60.0;
const TOP: f64 = 20.0;
const HEIGHT: f64 = 300.0;

/// The least efficiency that is drawn.
const LEAST: f64 = 0.4;

pub fn svg(curves: &[Curve]) -> String {
    let mut svg = String::from(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 760 390' font-family='sans-serif' font-size='12'>\n\
         <rect width='760' height='390' fill='white'/>\n",
    );
    axes(&mut svg);
    for (at, (curve, colour)) in curves.iter().zip(COLOURS).enumerate() {
        line(&mut svg, curve, colour);
        let y = y(0.6) + 20.0 * at as f64;
        text(&mut svg, 640.0, y, &format!("<tspan fill='{colour}'>{}</tspan>", curve.name));
    }
    svg + "</svg>\n"
}

fn axes(svg: &mut String) {
    for tenth in 4..=10 {
        let value = f64::from(tenth) / 10.0;
        let y = y(value);
        put(svg, &format!("<path d='M{LEFT} {y}H{}' stroke='#ddd'/>", x(9)));
        text(svg, LEFT - 30.0, y + 4.0, &format!("{value:.1}"));
    }
    for (at, size) in figure8::sizes().enumerate() {
        text(svg, x(at) - 15.0, TOP + HEIGHT + 20.0, &size.to_string());
    }
    let below = TOP + HEIGHT + 45.0;
    text(
        svg,
        LEFT,
        below,
        "size of the membership data; circles: the paper's points; upwards: mean load by highest load",
    );
}

fn line(svg: &mut String, curve: &Curve, colour: &str) {
    let place = |(at, value): (usize, &f64)| format!("{:.1},{:.1}", x(at), y(*value));
    let points: Vec<_> = curve.points.iter().enumerate().map(place).collect();
    let points = points.join(" ");
    put(svg, &format!("<polyline points='{points}' fill='none' stroke='{colour}' stroke-width='2'/>"));
    for (at, value) in curve.paper.iter().flatten().enumerate() {
        let (x, y) = (x(at), y(*value));
        put(svg, &format!("<circle cx='{x:.1}' cy='{y:.1}' r='4' fill='none' stroke='{colour}'/>"));
    }
}

fn text(svg: &mut String, x: f64, y: f64, text: &str) {
    put(svg, &format!("<text x='{x:.1}' y='{y:.1}'>{text}</text>"));
}

fn put(svg: &mut String, element: &str) {
    // A string takes every write.
    let _ = writeln!(svg, "{element}");
}

fn x(at: usize) -> f64 {
    LEFT + STEP * at as f64
}

fn y(value: f64) -> f64 {
    TOP + HEIGHT * (1.0 - value) / (1.0 - LEAST)
}
