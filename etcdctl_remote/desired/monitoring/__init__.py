"""What Prometheus and Grafana need to watch one cluster: the scrape job, alert rules and a dashboard. Pure."""
