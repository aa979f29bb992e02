#!/usr/bin/perl
# Describes its own process in /srv/out/$CASE. As /usr/bin/serve, it then waits to be stopped.
use strict;
use warnings;

sub lines { open my $file, '<', shift or die $!; return <$file> }

# Variables that identify the supervisor or one run, and those that a shell adds. supd also names the user if it is root.
my $ignored = qr/^(SUP_.*|INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_.*|MAINPID|PWD|SHLVL|_)$/;
delete @ENV{qw(USER LOGNAME HOME SHELL)} if $< == 0;
delete $ENV{HOME} if $< == 65534;    # systemd gives the user nobody no home, while supd always sets HOME

my %groups = map { $_ => 1 } split ' ', $);
my @stat = split ' ', (lines '/proc/self/stat')[0];
my @facts = (
    (map { "argument <$_>\n" } @ARGV),
    (map { "variable $_=<$ENV{$_}>\n" } grep { !/$ignored/ } sort keys %ENV),
    'directory ' . readlink('/proc/self/cwd') . "\n",
    'groups ' . join(' ', sort keys %groups) . "\n",
    'nice ' . getpriority(0, 0) . "\n",
    (grep { /^(Uid|Gid|Umask|CapEff|CapAmb|NoNewPrivs|Seccomp|SigIgn|SigBlk|Cpus_allowed):/ } lines '/proc/self/status'),
    lines('/proc/self/oom_score_adj'),
    lines('/proc/self/timerslack_ns'),
    "terminal $stat[6], scheduling policy $stat[40]\n",
    (map { "$_ " . readlink("/proc/self/$_") . "\n" } qw(fd/0 ns/ipc ns/pid ns/net)),
    (map { -e $_ ? lines($_) : () } qw(/proc/sys/kernel/hostname /etc/hosts /etc/resolv.conf /etc/nsswitch.conf)),
    'db1 is ' . join('.', unpack 'C4', scalar gethostbyname 'db1') . "\n",
    lines('/proc/self/limits'),
);

my $serves = $0 =~ /serve$/;
open my $out, '>>', "/srv/out/$ENV{CASE}" or die $!;
print $out @facts, $serves ? "serving\n" : "\n";
close $out or die $!;
sleep if $serves;
