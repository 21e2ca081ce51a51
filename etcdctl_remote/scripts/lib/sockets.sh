#!/bin/sh
# A function that lists the connections to a port.

# $1 the port. Prints both ends of each that are on this host, with their processes.
sockets() {
  ss -Htnp state established "( sport = :$1 or dport = :$1 )"
}
