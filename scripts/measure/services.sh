#!/usr/bin/env bash
# Measures services in a local cell of its own: the proxy beside HAProxy, DNS beside unbound, how soon all proxies use
# a ready task, and an update under load. All traffic stays on loopback.
#
# usage: scripts/measure/services.sh
#
# Needs root, the programs that `make cell` builds, and Debian's nginx-light, haproxy, wrk, unbound and dnsperf.
set -euo pipefail
PATH=$(realpath "${CARGO_TARGET_DIR:-target}/release"):$PATH:/usr/sbin
ratios=$(realpath "$(dirname "$0")/ratios.py")
export USER=root BORGCFG_CELL=127.0.0.1:17100
work=$(mktemp -d)
chmod 755 "$work"
cd "$work"
trap 'jobs -p | xargs -r kill; borgcfg dev down --folder cell >/dev/null; rm -rf "$work"' EXIT
borgcfg dev up --folder "$work/cell" --port 17100 >/dev/null

# Applies a job of $1 servers that answer with 1 KiB, and that drain for $2 seconds. $3 tells releases apart.
serve() {
    cat >web.yaml <<EOF
name: web
priority: 50
count: $1
limit: { ram: 64MiB }
container:
  ports: { http: 0 }
  health: { ready: { http: { port: http, path: /ready }, every_ms: 10, timeout_ms: 5000, failures_max: 1 } }
run:
  drain_seconds: $2
  healthy_seconds: 0
  latency_sensitive: true
  command:
    - sh
    - -c
    - |
      cd /tmp; echo $3 >ready
      echo "daemon off; master_process off; pid nginx.pid; events {} http { access_log off; keepalive_requests 9999999;
        $(printf '%s_temp_path .; ' client_body proxy fastcgi uwsgi scgi)
        server { listen 127.0.0.1:\$PORT_HTTP; root /tmp; location = / { return 200 $(printf 'x%.0s' {1..1024}); } } }" >conf
      exec nginx -e /dev/null -p /tmp -c conf
EOF
    borgcfg apply web.yaml --wait=5m >/dev/null 2>&1
}
echo '{name: idle, priority: 50, limit: {ram: 8MiB}, run: {command: [sleep, infinity], every_machine: true}}' |
    borgcfg submit - --wait >/dev/null 2>&1
serve 1 5 first
mapfile -t proxies < <(for i in 0 1 2 3; do borgcfg exec "idle/$i" -- getent hosts web </dev/null | cut -d' ' -f1; done)
port=$(borgcfg endpoints web | awk '$1 == "web/0" { print $4 }')

echo "== from a task's becoming ready until all four proxies use it, checked every 10 ms =="
python3 - "$(find cell -path '*/home/ready')" "${proxies[@]}" <<'EOF'
import os, socket, sys, time
file, *proxies = sys.argv[1:]
def answers(proxy):
    try:
        with socket.create_connection((proxy, 80), 5) as stream:
            stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return bool(stream.recv(4096))
    except OSError:
        return False
def until_all(wanted):
    begin = time.monotonic()
    while any(answers(proxy) != wanted for proxy in proxies):
        assert time.monotonic() < begin + 10
        time.sleep(0.001)
    return (time.monotonic() - begin) * 1000
times = []
for turn in range(41):
    os.rename(file, file + ".no")
    until_all(False)
    time.sleep(0.1 + turn * 0.003)
    os.rename(file + ".no", file)
    times.append(until_all(True))
print(f"median {sorted(times)[20]:.0f} ms, at most {max(times):.0f} ms")
EOF

echo "== from kill -9 of a proxy until the next one answers, in milliseconds =="
machine=$(borgcfg why idle/0 | awk 'NR == 1 { print $NF }')
for _ in {1..9}; do
    pid=$(pgrep -xf "borglet proxy $work/cell/$machine/proxy")
    begin=${EPOCHREALTIME/./}
    kill -9 "$pid"
    until curl -so /dev/null --noproxy '*' "http://${proxies[0]}/"; do :; done
    echo $(((${EPOCHREALTIME/./} - begin) / 1000))
done | sort -n | xargs

# Runs the function $1 for our server $2 and the other one $3, in turn.
compare() {
    for _ in {1..15}; do "$1" "$2" && "$1" "$3" && "$1" "$3" && "$1" "$2"; done | "$ratios"
}

echo "== requests a second, and their median time in microseconds: 32 connections, beside HAProxy with one thread =="
printf '%s\n' global 'nbthread 1' 'maxconn 1000' 'listen web' 'mode tcp' 'timeout '{connect,client,server}' 9s' \
    'bind 127.0.0.1:18001' "server one 127.0.0.1:$port" >haproxy.cfg
setsid haproxy -q -f haproxy.cfg &
load() {
    wrk -t1 -c32 -d1s --latency "http://$1/" |
        awk '$1 == "50%" { us = $2 * ($2 ~ /ms/ ? 1000 : 1) } /^Requests/ { print $2, us } /errors|Non-2xx/'
}
compare load "${proxies[0]}" 127.0.0.1:18001

echo "== names a second, beside unbound =="
zone=web.root.dev.borg.internal
printf '%s\n' "$zone A" "0.$zone A" "$zone AAAA" "_http._tcp.$zone SRV" >questions
printf '%s\n' server: 'interface: 127.0.0.1@17154' {username,chroot,pidfile}': ""' 'local-zone: "." static' \
    'local-data: "'{,0.}"$zone 5 A 127.0.0.1\"" "local-data: \"_http._tcp.$zone 5 SRV 0 1 $port 0.$zone\"" >unbound.conf
setsid unbound -d -c "$work/unbound.conf" 2>/dev/null &
ask() { dnsperf -s 127.0.0.1 -p "$1" -d questions -l 0.5 | awk '/per second/ { print $4 } /codes/ && !/NOERROR.*100.00/'; }
compare ask 17153 17154

for drain in 5 0; do
    echo "== an update of 10 tasks that drain for $drain s, with a connection for each request =="
    serve 10 "$drain" "$((drain + 5))"
    wrk -t1 -c8 -d5m -H 'Connection: close' "http://${proxies[0]}/" >update &
    serve 10 "$drain" "$drain"
    kill -INT $!
    wait $!
    grep -E 'requests in|errors|Non-2xx' update
done
