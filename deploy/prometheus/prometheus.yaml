# Prometheus for the local cell of `make cell`. Copy this folder, and in the copy:
#   (umask 077; borgcfg web --metrics-token > cell.token)
#   prometheus --config.file prometheus.yaml --storage.tsdb.path data --web.listen-address 127.0.0.1:9090
# The alerts and the dashboard rely on the names of the two jobs.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: borgmaster
    authorization: { credentials_file: cell.token }
    static_configs:
      - targets: ["127.0.0.1:7110", "127.0.0.1:7111", "127.0.0.1:7112"]
  - job_name: borglet
    authorization: { credentials_file: cell.token }
    static_configs:
      - targets: ["127.0.0.1:7220", "127.0.0.1:7221", "127.0.0.1:7222", "127.0.0.1:7223"]
