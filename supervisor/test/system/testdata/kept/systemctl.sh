#!/bin/sh
# This script stands in for systemctl on a host whose only unit is ledger.service, which is in the same directory.
here=$(dirname "$0")
case $* in
"cat ledger.service") cat "$here/ledger.service" ;;
"start ledger.service" | "start -- ledger.service") touch "$here/active" ;;
"show -P Id "*) echo ledger.service ;;
"show -P LoadState "*) echo loaded ;;
"show -P ActiveState "*) if [ -e "$here/active" ]; then echo active; else echo inactive; fi ;;
esac
