#!/usr/bin/perl
# twin-server.pl NAME TYPE is a server that logs its starts and reloads. SIGUSR1 shuts it down, and SIGUSR2 makes it exit with 3.
use strict;
use Socket;

my ($name, $type) = @ARGV;

sub note {
    open my $file, '>>', "/srv/out/$name.events" or die $!;
    print $file "@_\n";
}

sub notify {
    my $path = $ENV{NOTIFY_SOCKET};
    return unless $type eq 'notify' && $path;
    $path =~ s/^@/\0/;
    socket my $socket, AF_UNIX, SOCK_DGRAM, 0 or die $!;
    send $socket, $_[0], 0, pack_sockaddr_un($path) or die $!;
}

exit 1 if -e "/srv/out/$name.broken";
open my $lock, '>>', "/srv/$name/lock" or die $!;
flock $lock, 6 or note('second-copy'); # LOCK_EX | LOCK_NB

$SIG{HUP} = sub { note('reloaded') };
$SIG{TERM} = $SIG{USR1} = sub { notify('STOPPING=1'); select undef, undef, undef, 0.1; exit 0 };
$SIG{USR2} = sub { exit 3 };
$0 = "server $name";

if ($type eq 'forking' && (my $child = fork)) {
    open my $file, '>', "/run/$name.pid" or die $!;
    print $file "$child\n";
    exit 0;
}
note('started');
notify('READY=1');
sleep while 1;
