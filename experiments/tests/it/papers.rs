//! The studies of the papers.

use std::fs;
use std::path::Path;

use crate::site::Site;

#[test]
fn the_borg_paper_marks_our_cell_on_the_published_curves() {
    let Some(published) = test_support::shared("reference/borg-published.csv") else { return };
    let site = Site::new("");
    fs::copy(published, site.path("published.csv")).unwrap();
    site.run("paper borg --quick --published published.csv --out out");
    for figure in 3..=10 {
        let svg = site.read(&format!("out/figure-{figure}/figure-{figure}.svg"));
        assert!(svg.contains("published") || svg.contains("the paper’s cells"), "{figure}");
    }
    let rows = site.rows("out/figure-5/figure-5.csv");
    assert_eq!(rows.iter().filter(|row| row["series"] == "published cells").count(), 15);
    // Segregation costs about a third on this part of the cell, between the paper's 8th and 12th cell.
    let [x, y] = ["x", "y"].map(|column| rows[15][column].parse::<f64>().unwrap());
    assert!((29.0..43.0).contains(&x) && (50.0..79.0).contains(&y), "{x} {y}");
    let page = site.read("out/index.html").replace('\u{a0}', " ");
    assert!(page.contains("Figures 11 to 13 are not reproduced"));
    assert!(
        page.contains("borg-hybrid. Reservations are assumed to be 27 % of the CPU limit and 79 %")
    );
    assert!(
        page.split("<figcaption>").skip(1).all(|it| !it[..it.find('<').unwrap()].contains("${"))
    );
    // Figure 7 has a row for each split, with the paper's 15 cells and one mark of ours.
    let rows = site.rows("out/figure-7/figure-7.csv");
    let count = |series: &str| {
        rows.iter().filter(|it| it["series"] == series && it["y"] == "5 cells").count()
    };
    assert_eq!((count("the paper’s cells"), count("this study")), (15, 1));
    // Each study stands alone, and names the same runs there.
    let said = site.run("run out/figure-7/study.yaml --quick --out out --dry-run");
    assert!(said.ends_with("12 done, 0 to do\n"), "{said}");
}

#[test]
fn curves_from_outside_the_working_folder_are_not_read_silently() {
    let site = Site::new("");
    for folder in ["clone", "shared/reference"] {
        fs::create_dir_all(site.path(folder)).unwrap();
    }
    site.write("shared/reference/borg-published.csv", "figure,series,percent\n");
    let mut command = site.command("paper borg --quick --dry-run --out out");
    let notes = String::from_utf8(command.current_dir(site.path("clone")).output().unwrap().stderr)
        .unwrap();
    assert!(notes.contains("reading the paper's curves from ../shared/reference/"), "{notes}");
}

#[test]
fn the_full_studies_pass_their_checks() {
    let site = Site::new("");
    for paper in ["borg", "omega"] {
        assert!(site.run(&format!("paper {paper} --out out --dry-run")).contains("0 done"));
    }
}

#[test]
fn omegas_monolithic_scheduler_keeps_batch_waiting_and_shared_state_does_not() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("papers/omega/figures-5-6.yaml");
    let site = Site::new(
        &fs::read_to_string(path)
            .unwrap()
            .replace("trace: google-2011-4h", "trace: part:500:google-2011-4h"),
    );
    site.run("run study.yaml --quick --out out");
    let rows = site.rows("out/figure-5.csv");
    let wait = |panel: &str| {
        let row = rows
            .iter()
            .find(|it| it["panel"] == panel && it["series"] == "batch" && it["x"] == "100");
        row.unwrap()["y"].parse::<f64>().unwrap()
    };
    let [one_path, fast_path, shared] =
        ["monolithic", "monolithic with a fast path", "shared state"].map(wait);
    assert!(
        one_path > fast_path && fast_path > 1.0 && shared < 0.1,
        "{one_path} {fast_path} {shared}"
    );
}
