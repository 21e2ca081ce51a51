#!/bin/sh
# Set proxy variables for every login; nothing listens there.

for name in http_proxy https_proxy HTTP_PROXY HTTPS_PROXY all_proxy ALL_PROXY; do
    printf '%s=http://127.0.0.1:9\n' "$name"; done >>/etc/environment
