# The client. It calls each ADDRESS:PORT concurrently, and prints a line for each with the answer or the error.
use strict;
use IO::Socket::INET;

for my $address (@ARGV) {
    next if fork // die "fork: $!";
    $SIG{ALRM} = sub { print "$address does not answer\n"; exit };
    alarm 1;
    my $member = IO::Socket::INET->new($address);
    print "$address ", $member ? <$member> // "closes the connection\n" : "$!\n";
    exit;
}
1 while wait > 0;
