#!/usr/bin/perl
# Describes its own process in /srv/out/$CASE. As /usr/bin/serve, it then waits to be stopped.
use strict;
use warnings;

sub lines { open my $file, '<', shift or die $!; return <$file> }

# Variables that identify the supervisor or one run, and those that a shell adds. supd also names the user if it is root.
my $ignored = qr/^(SUP_.*|HOSTNAME|INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_.*|MAINPID|PWD|SHLVL|_)$/;
delete @ENV{qw(USER LOGNAME HOME SHELL)} if $< == 0;
delete $ENV{HOME} if $< == 65534;    # systemd gives the user nobody no home, while supd always sets HOME

my %groups = map { $_ => 1 } split ' ', $);
my @facts = (
    (map { "argument <$_>\n" } @ARGV),
    (map { "variable $_=<$ENV{$_}>\n" } grep { !/$ignored/ } sort keys %ENV),
    'directory ' . readlink('/proc/self/cwd') . "\n",
    'groups ' . join(' ', sort keys %groups) . "\n",
    'nice ' . getpriority(0, 0) . "\n",
    (grep { /^(Uid|Gid|Umask|CapEff|CapAmb|NoNewPrivs|Seccomp):/ } lines '/proc/self/status'),
    lines('/proc/self/oom_score_adj'),
    lines('/proc/self/limits'),
);

my $serves = $0 =~ /serve$/;
open my $out, '>>', "/srv/out/$ENV{CASE}" or die $!;
print $out @facts, $serves ? "serving\n" : "\n";
close $out or die $!;
sleep if $serves;
