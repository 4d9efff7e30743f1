# A Prometheus for one node on this machine: docs/monitoring.md, "Metrics".
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  # The alert HpNodeDown and the process panels of the dashboard rely on this name.
  - job_name: hp-p2p
    static_configs:
      - targets: ["127.0.0.1:9860"]
