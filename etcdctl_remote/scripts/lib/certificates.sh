#!/bin/sh
# A program for `sed -nE` that prints the certificates of a PEM file, which may hold a key as well.
# etcd takes a CA under any label. A block with an unknown label may be a secret, so only its first line is printed.

only_certificates='/-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/,/-----END /{p;b;}
/KEY|PARAMETERS|CRL|REQUEST/b
s/^(-----BEGIN [^-]*-----).*/\1/p'
