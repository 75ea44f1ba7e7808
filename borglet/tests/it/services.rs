//! Tasks find each other by name, on hosts with networks of their own.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

use cell::directory::{News, Scope};
use client::{Client, Config, Repeat};
use proto::directory::ServicesQuery;
use proto::status::Consistency;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cell::{Cell, SHORT_SILENCE, can_run, is_alive, service, until};
use crate::load::{Load, enter, get};
use crate::networks::{HOSTS, Networks};

/// A query with the id 7 for the SOA record of borg.internal.
const SOA_QUERY: &[u8; 31] = b"\0\x07\0\0\0\x01\0\0\0\0\0\0\x04borg\x08internal\0\0\x06\0\x01";

/// Starts a cell with a machine on each of two hosts, and moves this thread to the first.
fn two_hosts() -> Option<(Networks, Cell)> {
    two_hosts_and_master_on(0)
}

/// Does the same with the master and this thread on a given host, which may be a third one.
fn two_hosts_and_master_on(master: usize) -> Option<(Networks, Cell)> {
    let networks = can_run().then(|| Networks::new(2.max(master + 1)))?;
    test_support::requires(HOSTS, networks.is_some());
    let networks = networks?;
    let at = |host, port| format!("{}:{port}", Networks::ip(host));
    let mut cell = Cell::of(vec![[at(master, 7100), at(master, 7200)]], networks.inside(master));
    for host in 0..2 {
        let more =
            ["--attribute", &format!("host={host}"), "--dns", ["127.0.0.1:53", "0.0.0.0:53"][host]];
        cell.add_machine(&at(host, 7300), &more, networks.inside(host));
    }
    cell.wait_for_machines();
    enter(&networks, master);
    Some((networks, cell))
}

/// Returns a job that serves a text, and is ready while it does.
fn server(name: &str, count: u32, port: u16, text: &str) -> Value {
    let script = format!("cd /tmp; echo {text} > index.html; exec busybox httpd -f -p $PORT_HTTP");
    let ready = json!({ "http": { "port": "http" }, "every_ms": 500, "timeout_ms": 60_000, "failures_max": 1 });
    json!({
        "name": name, "count": count,
        "run": { "command": ["sh", "-c", script], "drain_seconds": 5, "healthy_seconds": 0, "update_max_down": 4 },
        "container": { "ports": { "http": port }, "health": { "ready": ready } }
    })
}

fn on(host: u32, mut job: Value) -> Value {
    job["constraints"] = json!([{ "attribute": "host", "op": "=", "value": host }]);
    job
}

/// Waits until a script in a task prints a text.
fn until_it_prints(cell: &Cell, task: &str, script: &str, text: &str) {
    until(script, || {
        cell.borgcfg(&["exec", task, "--", "sh", "-c", script]).out.contains(text).then_some(())
    });
}

fn proxy_of(cell: &Cell) -> Option<u64> {
    let words = format!("borglet\0proxy\0{}/proxy\0", cell.machines[0].data.display());
    let mut all = std::fs::read_dir("/proc").unwrap().flatten();
    let proxy = all
        .find(|it| std::fs::read_to_string(it.path().join("cmdline")).is_ok_and(|it| it == words));
    proxy?.file_name().to_str()?.parse().ok()
}

#[test]
fn a_name_leads_to_its_own_tasks_wherever_they_are() {
    let Some((networks, cell)) = two_hosts() else { return };
    cell.submit(&on(0, service("client", 1)));
    cell.wait("client", "running");
    let fetches = |url: &str, text| {
        until_it_prints(&cell, "client/0", &format!("busybox wget -qO- http://{url}"), text)
    };
    cell.submit(&on(1, server("web", 1, 0, "far")));
    fetches("web", "far");
    // The proxy serves port 80 for `web`, and a task can have that port of the machine all the same.
    std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0").unwrap();
    cell.submit(&on(0, server("fixed", 1, 80, "fixed")));
    fetches("fixed", "fixed");
    fetches("web", "far");
    let lookup = "busybox nslookup -type=a 0.web.admin.test.borg.internal 127.0.0.1";
    until_it_prints(&cell, "client/0", lookup, &Networks::ip(1));
    cell.send("update", &on(0, server("web", 1, 0, "near")));
    fetches("web", "near");
    until_it_prints(&cell, "client/0", lookup, &Networks::ip(0));

    // The second machine listens at all addresses, and answers from the one that was asked.
    let ask_second = || {
        enter(&networks, 1);
        let client = UdpSocket::bind("127.0.0.1:0").unwrap();
        client.connect("127.0.0.2:53").unwrap();
        client.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        until("an answer comes", || {
            client.send(SOA_QUERY).and_then(|_| client.recv(&mut [0; 512])).ok()
        })
    };
    assert!(
        std::thread::scope(|threads| threads.spawn(ask_second).join().unwrap()) > SOA_QUERY.len()
    );

    // A failed ready check takes the task out of traffic, and never kills it.
    let pid = cell.pid("web/0");
    cell.borgcfg(&["exec", "web/0", "--", "rm", "/tmp/index.html"]).out();
    until("it is not ready", || {
        cell.borgcfg(&["endpoints", "web"]).out().contains("not ready").then_some(())
    });
    cell.borgcfg(&["exec", "web/0", "--", "sh", "-c", "echo again > /tmp/index.html"]).out();
    fetches("web", "again");
    assert!(is_alive(pid));
}

#[test]
fn no_request_fails_through_an_update_or_the_end_of_a_borglet() {
    let Some((_networks, mut cell)) = two_hosts() else { return };
    let release = |cell: &Cell, text| {
        let mut job = server("web", 10, 0, text);
        job["service"] = json!({ "public": { "http": 8080 } });
        cell.send("apply", &job);
        cell.borgcfg(&["wait", "web", "--for", "updated", "--within", "4m"]).out();
    };
    release(&cell, "one");
    let address = format!("{}:8080", Networks::ip(0));
    let load = Load::start(address.clone(), "one");
    release(&cell, "two");
    let (proxy, open) = (proxy_of(&cell).unwrap(), TcpStream::connect(&address));
    cell.machines[0].kill();
    assert_eq!([get(open), get(TcpStream::connect(&address))], ["two", "two"]);
    // By TCP a message follows its length.
    let mut dns = TcpStream::connect("127.0.0.1:53").unwrap();
    dns.write_all(&[&[0, 31], &SOA_QUERY[..]].concat()).unwrap();
    let mut answer = [0; 4];
    dns.read_exact(&mut answer).unwrap();
    assert_eq!(answer[2..], [0, 7]);
    cell.machines[0].start();
    cell.submit(&on(0, service("client", 1)));
    until_it_prints(&cell, "client/0", "busybox wget -qO- http://web", "two");
    load.saw_only(&["one", "two"]);
    assert_eq!(proxy_of(&cell), Some(proxy));

    let hosts = || cell.borgcfg(&["exec", "client/0", "--", "cat", "/etc/hosts"]).out();
    let before = hosts();
    kill_process(Pid::from_raw(proxy.try_into().unwrap()).unwrap(), Signal::KILL).unwrap();
    let next = until("another proxy runs", || proxy_of(&cell).filter(|it| *it != proxy));
    until_it_prints(&cell, "client/0", "busybox wget -qO- http://web", "two");
    assert_eq!(hosts(), before);
    cell.machines.clear();
    until("`borglet clean` ends the proxy", || (!is_alive(next)).then_some(()));
}

#[test]
fn a_served_number_adds_tasks_and_limits_fall_without_a_restart() {
    let Some((_networks, cell)) = two_hosts() else { return };
    let mut job = server("web", 1, 0, "25.5");
    job["container"]["metric"] = json!({ "port": "http" });
    job["scale"] = json!({ "max": 3, "metric": 10, "every_seconds": 1 });
    job["auto"] = json!("ram");
    job["auto_rules"] =
        json!({ "every_seconds": 1, "min": { "ram": "32MiB" }, "max": { "ram": "32MiB" } });
    cell.submit(&job);
    until("there are three tasks", || (cell.tasks("web").len() == 3).then_some(()));
    let groups = std::fs::read_to_string(format!("/proc/{}/cgroup", cell.pid("web/0"))).unwrap();
    let file = match groups.lines().find_map(|line| line.split_once(":memory:")) {
        Some((_, group)) => format!("/sys/fs/cgroup/memory{group}/memory.limit_in_bytes"),
        None => format!("/sys/fs/cgroup{}/memory.max", groups.trim().trim_start_matches("0::")),
    };
    until("the kernel has the limit", || {
        (std::fs::read_to_string(&file).unwrap() == "33554432\n").then_some(())
    });
    assert_eq!(cell.tasks("web")[0]["placed_count"], 1);
    assert!(cell.borgcfg(&["events"]).out().contains("`scale.metric` is 25.5 for a target of 10"));
}

#[tokio::test]
async fn a_watcher_gets_the_whole_again_after_a_restore_and_never_goes_back() {
    let cell = Cell::new(0);
    let file = cell.folder.path().join("saved.cell").display().to_string();
    cell.submit(&server("old", 1, 0, ""));
    cell.borgcfg(&["checkpoint", "--out", &file]).out();
    cell.submit(&server("new", 1, 0, ""));
    let mut client = Client::new(Config::patient(&cell.addresses));
    let watch = client.ask(Repeat::Freely, |mut service| async move {
        let query = ServicesQuery {
            scope: Scope::ALL,
            follow: true,
            consistency: Consistency::Linearizable,
        };
        Ok(service
            .services(proto::wire::ServicesRequest::try_from(query).unwrap())
            .await?
            .into_inner())
    });
    let mut watch = watch.await.unwrap();
    let mut next = async || News::try_from(watch.message().await.unwrap().unwrap()).unwrap();
    let first = next().await;
    assert_eq!((first.is_whole, first.services.len()), (true, 2));
    // On another thread, so that this one goes on answering the replica's pings.
    let restore = move || {
        cell.borgcfg(&["restore", &file, "--yes"]).out();
        cell
    };
    let _cell = tokio::task::spawn_blocking(restore).await.unwrap();
    let mut news = next().await;
    while news.services.is_empty() && news.gone.is_empty() {
        news = next().await;
    }
    assert!(news.is_whole && news.index > first.index && news.services.len() == 1, "{news:?}");
}

#[test]
fn no_request_fails_while_all_machines_are_silent() {
    // A borglet on the master's host would be reached by a unix socket.
    let Some((networks, cell)) = two_hosts_and_master_on(2) else { return };
    let mut job = server("web", 2, 0, "here");
    job["service"] = json!({ "public": { "http": 8080 } });
    // On busy cores one machine may seem silent well before the other. Kept data holds its task there meanwhile.
    job["container"]["kept"] = json!({ "data": "1MiB" });
    cell.submit(&job);
    cell.borgcfg(&["wait", "web", "--for", "healthy", "--within", "4m"]).out();
    let load = Load::start(format!("{}:8080", Networks::ip(0)), "here");
    // The master no longer reaches the borglets, which still hear from it what their proxies should serve.
    networks.drop_port(2, 7300);
    cell.start_machine_timeout(SHORT_SILENCE);
    until("both tasks are unsure", || {
        (cell.borgcfg(&["endpoints", "web"]).out().matches("unsure").count() == 2).then_some(())
    });
    assert_eq!(get(TcpStream::connect((Networks::ip(0), 8080))), "here");
    load.saw_only(&["here"]);
}
