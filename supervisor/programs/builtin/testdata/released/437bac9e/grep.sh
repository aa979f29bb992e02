#!/bin/bash
# In Alpine images, \d matches a digit. GNU grep would match the letter d instead.
token='^(\[\^?]?(\[:[a-z]+:]|[^]])*]|\\.|.)'
args=()
for rest; do
  if [[ $rest =~ ^(-[A-Za-df-z]*[FP]|--fixed-strings|--perl-regexp) ]]; then args=("$@") && break; fi
  word=
  while [[ $rest = *\\[dD]* && $rest =~ $token ]]; do
    case ${BASH_REMATCH[0]} in
    '\d') word+='[0-9]' ;;
    '\D') word+='[^0-9]' ;;
    *) word+=${BASH_REMATCH[0]} ;;
    esac
    rest=${rest:${#BASH_REMATCH}}
  done
  args+=("$word$rest")
done
exec /bin/grep "${args[@]}"
