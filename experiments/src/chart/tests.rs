//! Charts of every kind, with names that mean something in XML, LaTeX and spreadsheets.

use super::drawing::Shape;
use super::table::Table;
use super::*;
use crate::svg::tests::assert_well_formed;

const NAME: &str = "=<b>&\"50%_{x}\\y\" 集";

fn lines() -> Chart {
    let line = |name: &str, factor: f64| {
        let datum = |x: f64| Datum {
            y_error: Some([x * factor * 0.9, x * factor * 1.1]),
            ..Datum::at(x, x * factor)
        };
        Series::new(name, Mark::Line, [1.0, 10.0, 100.0].map(datum))
    };
    Chart::single(
        Axis::log("time per job in s"),
        Axis::log("wait in s"),
        [line(NAME, 1.0), line("second", 2.0)],
    )
}

fn every_kind() -> Vec<Chart> {
    let long = || (0..5).map(|it| format!("a-very-long-name-of-a-policy-{it} with words"));
    let data = || {
        (0..5).map(|it| Datum {
            value: Some(f64::from(it)),
            ..Datum::at(f64::from(it), f64::from(it))
        })
    };
    let panel = |x, y, mark| {
        Panel::new(
            "a title that needs more than one line",
            x,
            y,
            long().map(|it| Series::new(it, mark, data())),
        )
    };
    let (numbers, names) =
        (|| Axis::linear("a label that is longer than a panel is high"), || Axis::of("", long()));
    let heat = Chart::new("heat", [panel(names(), names(), Mark::Heat(1000))]);
    vec![
        lines(),
        Chart::new(
            "panels",
            [Mark::Steps, Mark::Points, Mark::Line].map(|mark| panel(numbers(), numbers(), mark)),
        ),
        Chart::new(
            "bars",
            [panel(names(), numbers(), Mark::Bars), panel(numbers(), names(), Mark::Bars)],
        ),
        Chart { shade: Some(Axis::log("machines")), ..heat },
        Chart::single(Axis::log(""), Axis::linear(""), []),
    ]
}

/// Returns a chart with random kinds, sizes and lengths of labels.
fn random(seed: u64) -> Chart {
    let state = std::cell::Cell::new(seed);
    let below = |count: u32| {
        state.set(scheduler::mix(state.get().wrapping_add(1)));
        u32::try_from(state.get() % u64::from(count)).unwrap()
    };
    let text = |most: u32| -> String {
        let words =
            ["a", "WWW", "100", "kube-most-allocated", "Mean job wait (s)", "x=0.27,y=0.79"];
        (0..below(most)).map(|_| words[below(6) as usize]).collect::<Vec<_>>().join(" ")
    };
    let (kind, count) = (below(4), 1 + below(12));
    let axis = |has_names: bool| match has_names {
        true => Axis::of(text(3), (0..count).map(|_| text(4))),
        false => Axis { is_log: below(4) == 0, ..Axis::linear(text(8)) },
    };
    let (x, y) = (axis(kind == 1), axis(kind >= 2));
    let names: Vec<String> = (0..=below(4)).map(|at| format!("{at} {}", text(5))).collect();
    let panel = |_| {
        let scale = 10_f64.powf(f64::from(below(12)) - 4.0);
        let value = || (f64::from(below(1000)) - 100.0) * scale;
        let series = names.iter().map(|name| {
            let data = (0..count).map(f64::from).map(|at| match kind {
                0 => (value(), value()),
                1 => (at, value()),
                _ => (value(), at),
            });
            let mark = [Mark::Line, Mark::Bars, Mark::Bars, Mark::Points][kind as usize];
            let texts = (0..count).filter(|_| kind == 3).map(|_| "+12.5 %".to_owned()).collect();
            Series { texts, ..Series::new(name, mark, data) }
        });
        Panel::new(text(6), x.clone(), y.clone(), series)
    };
    let panels: Vec<Panel> = (0..=below(6)).map(panel).collect();
    let mut chart = Chart { note: text(30), ..Chart::new(format!("seed {seed}"), panels) };
    chart.part_scales(kind < 2, false);
    chart
}

#[test]
fn everything_is_within_the_sheet_and_no_label_touches_another_in_any_medium() {
    let media = [Medium::SCREEN].into_iter();
    #[cfg(feature = "pdf")]
    let media = media.chain([pdf::COLUMN, pdf::TWO_COLUMNS]);
    let charts = || every_kind().into_iter().chain((0..300).map(random));
    for (medium, chart) in media.flat_map(|it| charts().map(move |chart| (it, chart))) {
        let drawing = layout::draw(&chart, &chart.note, &medium);
        let check = |(x, y): (f64, f64), shape: &Shape| {
            let is_within =
                (-0.01..=drawing.width + 0.01).contains(&x) && (0.0..=drawing.height).contains(&y);
            assert!(is_within, "{} at {}: {shape:?}", chart.title, medium.width);
        };
        for shape in &drawing.shapes {
            match shape {
                Shape::Stroke { paths, .. } | Shape::Fill { paths, .. } => {
                    paths.iter().flatten().for_each(|&it| check(it, shape))
                }
                Shape::Text { .. } => {}
            }
        }
        assert_eq!(collisions::first(&drawing, &medium), None, "{}", chart.title);
        assert_well_formed(&chart.svg());
    }
}

#[test]
fn lines_differ_without_their_colours() {
    let shapes = layout::draw(&lines(), &lines().note, &Medium::SCREEN).shapes;
    let dashes = |wanted| {
        shapes.iter().find_map(|shape| match shape {
            Shape::Stroke { colour, dash, .. } if *colour == Colour::Policy(wanted) => Some(dash),
            Shape::Stroke { .. } | Shape::Fill { .. } | Shape::Text { .. } => None,
        })
    };
    assert_ne!(dashes(0).unwrap(), dashes(1).unwrap());
}

#[test]
fn a_value_that_a_log_axis_cannot_show_is_counted_and_stays_in_the_csv() {
    let mut chart = lines();
    assert!(!chart.svg().contains("not drawn"));
    chart.panels[0].series[1].data[0] = Datum::at(1.0, 0.0);
    assert!(chart.svg().contains("not drawn: 1 value."));
    assert!(String::from_utf8(data::csv(&chart)).unwrap().contains("\n,second,1,0,,,,,\n"));
}

#[test]
fn names_stay_text() {
    let files = lines().files("f");
    let text = |index: usize| String::from_utf8(files[index].bytes.clone()).unwrap();
    assert!(text(0).contains(">=&lt;b&gt;&amp;&quot;50%_{x}\\y&quot; 集<"));
    assert!(text(1).contains("\n,\"'=<b>&\"\"50%_{x}\\y\"\" 集\",1,1,,,0.9,1.1,\n"), "{}", text(1));
    let mut table = Table::new(1, ["user", "CPU demand waiting"]);
    table.rows =
        vec![vec![NAME.to_owned(), "−1 ± 2".to_owned()], vec!["[a]--b".to_owned(), String::new()]];
    let latex = String::from_utf8(table.latex("t").bytes).unwrap();
    let row = r"=$<$b$>$\&\texttt{\char34}50\%\_\{x\}\textbackslash{}y\texttt{\char34} {[U+96C6]} & $-$1 $\pm$ 2 \\";
    assert!(latex.contains(row) && latex.contains("\n{[}a]-{}-b & "), "{latex}");
    assert!(latex.contains("{@{}lr@{}}\n\\toprule\nuser & "), "{latex}");
}

#[cfg(feature = "pdf")]
#[test]
fn poppler_finds_a_column_with_8_pt_text_in_an_embedded_font() {
    use std::process::Command;

    if !test_support::requires(
        "pdffonts (poppler-utils)",
        Command::new("pdffonts").arg("-v").output().is_ok(),
    ) {
        return;
    }
    let (folder, files) = (tempfile::tempdir().unwrap(), lines().files("f"));
    assert_eq!(files, lines().files("f"));
    files.iter().for_each(|it| std::fs::write(folder.path().join(&it.name), &it.bytes).unwrap());
    let said = |line: &str| {
        let output = Command::new("sh").args(["-c", line]).current_dir(&folder).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{line}");
        String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    };
    assert!(
        said("pdffonts f.pdf").contains("+DejaVuSansCondensed CID TrueType Identity-H yes yes yes")
    );
    assert!(
        said("pdfinfo f.pdf").contains("Page size: 240 x")
            && said("pdfinfo f-wide.pdf").contains("size: 504 x")
    );
    assert!(said("pdftotext f.pdf -").contains("=<b>&\"50%_{x}\\y\" [U+96C6]"));
    let xml = said("pdftohtml -xml -zoom 1 -stdout f.pdf");
    let sizes: Vec<&str> = xml.split(" size=\"").skip(1).map(|rest| &rest[..2]).collect();
    assert!(sizes.contains(&"8\""), "{xml}");
}
