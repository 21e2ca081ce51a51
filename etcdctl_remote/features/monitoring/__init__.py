"""`monitoring`: write Prometheus' scrape job, the alert rules and Grafana's dashboard.

Start with `monitoring.py`; `alerts.py` has the rules.
"""
