//! Are nodes loaded as evenly as the Dynamo paper's, and more so? Figures 8 and 6 of the paper, made anew, with
//! the claim beside them. Fails where a point of figure 8 is not where it should be.

mod figure6;
mod figure8;
mod plot;
mod random;
mod strategies;

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use figure8::Curve;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let curves = figure8::curves()?;
    print_figure8(&curves);
    print_powers_of_two()?;
    print_figure6()?;
    print_time()?;
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("figure8.svg");
    fs::write(&path, plot::svg(&curves))?;
    println!("\nThe plot is {}", path.display());
    let off: Vec<_> = curves.iter().filter(|curve| !curve.holds()).collect();
    for curve in &off {
        eprintln!("figure 8: points of {} are not where they should be", curve.name);
    }
    Ok(ExitCode::from(u8::from(!off.is_empty())))
}

fn print_figure8(curves: &[Curve]) {
    let sizes: Vec<_> = figure8::sizes().map(|size| size.to_string()).collect();
    println!("Figure 8: mean load by highest load, 30 nodes, 3 owners, by size of the membership data\n");
    println!("| | {} |", sizes.join(" | "));
    println!("|---|{}", "---|".repeat(sizes.len()));
    for curve in curves {
        print_points(curve.name, &curve.points);
        if let Some(paper) = &curve.paper {
            print_points("the paper", paper);
        }
    }
}

fn print_points(name: &str, points: &[f64]) {
    let points: Vec<_> = points.iter().map(|point| format!("{point:.3}")).collect();
    println!("| {name} | {} |", points.join(" | "));
}

fn print_powers_of_two() -> Result<(), Box<dyn Error>> {
    println!("\nThe claim on 30 nodes, with partitions as clusters have them\n");
    println!("| partitions | mean load by highest load |\n|---|---|");
    for (partitions, efficiency) in figure8::powers_of_two()? {
        println!("| {partitions} | {efficiency:.3} |");
    }
    Ok(())
}

fn print_figure6() -> Result<(), Box<dyn Error>> {
    println!("\nFigure 6: nodes over 15 % from the mean load, of 9, at an eighth of the peak and at the peak\n");
    println!("| skew of the keys | strategy 1 | the claim | the paper |\n|---|---|---|---|");
    let percent = |[low, peak]: [f64; 2]| format!("{:.1} %, {:.1} %", 100.0 * low, 100.0 * peak);
    for row in figure6::rows()? {
        let (strategy_1, claim) = (percent(row.strategy_1), percent(row.claim));
        println!("| {} | {strategy_1} | {claim} | 20 %, 10 % |", row.skew);
    }
    Ok(())
}

fn print_time() -> Result<(), Box<dyn Error>> {
    println!("\nTime of the claim, in ms\n");
    println!("| nodes | partitions | first layout | one more node |\n|---|---|---|---|");
    for (nodes, partitions) in [(5, 256), (100, 1024), (1000, 65_536)] {
        let start = Instant::now();
        let current = strategies::layout(nodes, partitions, &[])?;
        let first = start.elapsed().as_millis();
        let start = Instant::now();
        strategies::layout(nodes + 1, partitions, &current)?;
        let join = start.elapsed().as_millis();
        println!("| {nodes} | {partitions} | {first} | {join} |");
    }
    Ok(())
}
