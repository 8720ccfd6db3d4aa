# Relative paths start at the directory of this file. docs/operating/SETUP.md creates the user and its certificate.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # One job for each cluster. The alerts need a name that starts with "cartwheel".
  - job_name: cartwheel
    scheme: https
    tls_config:
      ca_file: prometheus/ca.crt
      cert_file: prometheus/client.crt
      key_file: prometheus/client.key
    static_configs:
      - targets: ["db-1:7402", "db-2:7402", "db-3:7402"]
