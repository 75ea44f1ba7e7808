//! Files and folders of the host.

use compose::Level::{Changed, Impossible, Noted};
use serde_json::json;

use crate::{folder, job, says, service};

#[test]
fn small_files_travel_with_the_job_and_a_data_folder_becomes_a_volume() {
    let text = service(
        "volumes: ['./a.conf:/etc/a.conf:ro', './site:/www', './data:/var/x', './new:/new']\nconfigs: [c]",
    ) + "configs: {c: {content: inline}}";
    let files = [
        ("compose.yaml", &*text),
        ("a.conf", "a\n"),
        ("site/b/index.html", "b"),
        ("data/rows", "1"),
    ];
    let imported = folder(&files, |_| {}).unwrap();
    let container = &job(&imported, "a")["container"];
    assert_eq!(
        container["files"],
        json!({"/etc/a.conf": "a\n", "/www/b/index.html": "b", "/c": "inline"})
    );
    assert_eq!(container["kept_at"], json!({"data": "/var/x", "new": "/new"}));
    says(&imported, Noted, "a.volumes[0]", "whoever may read the job");
    says(&imported, Changed, "a.volumes[1]", "cannot change");
    says(&imported, Changed, "a.volumes[2]", "is not copied");
}

#[test]
fn nothing_outside_the_project_is_read_and_nothing_large_or_binary_is_shipped() {
    let outside = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&outside, "swordfish").unwrap();
    let sources =
        [&*outside.path().display().to_string(), "./link", "./large", "./binary", ".", "/proc"];
    let items: Vec<String> = sources.iter().zip(0..).map(|(it, i)| format!("{it}:/t{i}")).collect();
    let text = service(&format!("volumes: {}", json!(items)));
    let files = [("compose.yaml", text), ("large", "a".repeat(200_000)), ("binary", "\0".into())];
    let link = |it: &mut compose::Options| {
        std::os::unix::fs::symlink(&outside, it.files[0].join("link")).unwrap();
    };
    let imported = folder(&files, link).unwrap();
    for index in 0..sources.len() {
        says(&imported, Impossible, &format!("a.volumes[{index}]"), "no files of the host");
    }
    assert_eq!(job(&imported, "a")["container"], json!({"image": "i"}));
}

#[test]
fn services_cannot_share_a_data_folder() {
    let text = service("volumes: ['./data:/d']") + "  b: {image: i, volumes: ['data/:/e']}";
    let imported = folder(&[("compose.yaml", text)], |_| {}).unwrap();
    says(&imported, Impossible, "a.volumes[0]", "`b` has the folder too");
}
