#!/usr/bin/perl
# Records its start and its stop in /srv/out/events. Like a database, it needs a moment to save.
use strict;
use warnings;

sub record { open my $out, '>>', '/srv/out/events' or die $!; print $out "@_;" }

my @signals;
$SIG{$_} = sub { push @signals, shift } for qw(HUP INT TERM ABRT);
record 'start', @ARGV;
select undef, undef, undef, 0.02 until @signals;
select undef, undef, undef, 0.3;
record 'saved on', $signals[0];
