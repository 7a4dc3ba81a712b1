# For a Prometheus on the scheduler's machine; see docs/deploy/cluster.md. Paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - isthmus-rules.yml

scrape_configs:
  - job_name: isthmus
    authorization:
      credentials_file: isthmus.token
    # From another machine:
    # scheme: https
    # tls_config: {ca_file: isthmus.crt}
    static_configs:
      # The leader and its standbys. They also have the metrics of workers, tasks and clients.
      - targets: ["127.0.0.1:7080"]
        labels: {cluster: default}
