#!/bin/sh
# Print the connections to a port, and for those that send data meanwhile, whether they use TLS.
# Arguments: $1 the port, $2 the seconds to watch.
# Writes: nothing.
#
# A TLS record begins with a type from 20 to 23 and the version 3. Only addresses and that verdict are printed. Without
# perl, or without the right to see packets, no connection gets a verdict. A connection that ends meanwhile is listed
# only by its packets.

. lib/section.sh
. lib/sockets.sh

# shellcheck disable=SC2016 # perl's variables
watch='use Socket qw(inet_ntop AF_INET AF_INET6 SOCK_DGRAM);
my ($port, $seconds, %said) = @ARGV[0, 1];
$| = 1; $SIG{ALRM} = sub { exit };
socket(my $packets, 17, SOCK_DGRAM, unpack("S", pack("n", 3))) or exit;
alarm $seconds;
while (defined recv($packets, my $ip, 160, 0)) {
  my $six = ord($ip) >> 4 == 6;
  next unless length $ip > 40 && ($six || ord($ip) >> 4 == 4) && ord(substr $ip, $six ? 6 : 9) == 6;
  my $tcp = substr $ip, $six ? 40 : (ord($ip) & 15) * 4;
  my ($from, $to, $header) = unpack "nnx8C", $tcp . "\0" x 13;
  my $size = ($six ? unpack("x4n", $ip) : unpack("x2n", $ip) - (ord($ip) & 15) * 4) - ($header >> 4) * 4;
  next unless $to == $port && $size > 1;
  my ($client, $server) = map { inet_ntop($six ? AF_INET6 : AF_INET, $_) } unpack $six ? "x8a16a16" : "x12a4a4", $ip;
  my $line = (substr($tcp, ($header >> 4) * 4) =~ /^[\x14-\x17]\x03/ ? "tls" : "plain") . " $server:$to $client:$from\n";
  print $line if keys %said < 100000 && !$said{$line}++;
}'
section before
sockets "$1" || exit
section packets
perl -e "$watch" "$1" "$2" 2>/dev/null
section after
sockets "$1"
