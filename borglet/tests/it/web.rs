//! The web page of a cell on two hosts, for users with keys. `python/tests/test_web.py` has the pages themselves.

use std::process::Command;

use crate::cell::{machine_name, once, said, until};
use crate::host::{Host, MASTER, REPLICA, state};

const WEB: &str = "127.0.0.1:7110";

#[test]
fn a_login_has_the_permissions_of_its_key_and_ends_with_it() {
    let Some((host, mut cell)) = Host::beside_a_cell() else { return };
    until("the cell is closed", || {
        (cell.borgcfg(&["security", "required"]).code == Some(0)).then_some(())
    });
    // Users and the machine are on the other host than the page, so that only keys prove who asks.
    let _replica = host.start_replica(&cell, &["--web", WEB]);
    until("the cell takes the new replica", || {
        (cell.borgcfg(&["replicas", "add", "2", REPLICA]).code == Some(0)).then_some(())
    });
    let name = machine_name();
    let ticket = host.write("far.txt", &cell.borgcfg(&["machines", "invite", &name]).out());
    let (data, inside) = (host.folder.join(&name), host.networks.inside(0));
    cell.add_invited(&ticket, &name, &data, "10.213.0.2:7300", inside);
    until("the machine is up", || (state(&cell, &name)? == "up").then_some(()));
    let mut job = once("hello", &["echo", "s3cr3t"]);
    job["user"] = "ann".into();
    cell.submit(&job);
    cell.wait("hello", "finished");

    let curl = |token: &str, method: &str, path: &str| {
        let inside = host.networks.inside(1);
        let mut command = Command::new(&inside[0]);
        command.args(&inside[1..]).args([
            "curl",
            "--silent",
            "--noproxy",
            "*",
            "--request",
            method,
        ]);
        said(command.args(["--oauth2-bearer", token, &format!("http://{WEB}{path}")])).out()
    };
    let web = |key: &str, user: &str| {
        let mut command = cell.command("borgcfg");
        command.env("XDG_CONFIG_HOME", host.folder.join(key));
        // The first replica serves no page.
        let cell = format!("{MASTER},{REPLICA}");
        said(command.args(["web", "--no-browser", "--user", user, "--cell", &cell]))
    };
    let [ann, ben] = ["ann", "ben"].map(|user| {
        host.login(&cell, user);
        let link = until("the replica knows the user", || {
            Some(web(user, user)).filter(|it| it.code == Some(0)).map(|it| it.out)
        });
        curl(link.trim().split_once("#code=").unwrap().1, "POST", "/login")
    });
    until("ann sees her logs", || {
        curl(&ann, "GET", "/task/hello/0").contains("s3cr3t").then_some(())
    });
    host.wait_for_audit(&name, r#""who":"replica/2","user":"ann","what":"logs""#);
    for path in ["/task/hello/0", "/job/hello"] {
        let page = curl(&ben, "GET", path);
        assert!(page.contains("read-all") && !page.contains("s3cr3t"), "{page}");
    }
    let as_ann = web("ben", "ann");
    assert!(as_ann.code == Some(1) && as_ann.err.contains("you are ben"), "{as_ann:?}");

    cell.borgcfg(&["revoke", "user/ann"]).out();
    until("ann is out", || curl(&ann, "GET", "/").contains("this needs a login").then_some(()));
    assert!(curl(&ben, "GET", "/").contains("Overview"));
}
