#!/bin/bash
# A counter that all users share, kept in state/counter. Commands, one or more to a line:
#   add N   adds N (up to 9 digits, may be negative), answers the new value
#   get     answers the value
# Two messages of a user in one ledger arrive joined, so a command also ends where the next one begins. What one user
# sends beyond chars_max in a ledger is not read: all others would wait for it.
set -u
LC_ALL=C
shopt -s extglob

total=0
if [[ -f state/counter ]]; then
  IFS= read -r total < state/counter || true
  [[ $total =~ ^-?[0-9]{1,18}$ ]] || { echo "state/counter is damaged" >&2; exit 1; }
fi
before=$total
readonly command='^[[:space:]]*(add[[:space:]]+(-?)([0-9]{1,9})|get)($|[^0-9].*$)'
readonly total_max=100000000000000000
readonly chars_max=4000

answer_line() {
  local line=$1 sum
  while [[ $line =~ $command ]]; do
    line=${BASH_REMATCH[4]}
    if [[ ${BASH_REMATCH[1]} != get ]]; then
      sum=$((total + ${BASH_REMATCH[2]}1 * 10#${BASH_REMATCH[3]}))
      if ((sum > total_max || sum < -total_max)); then
        printf 'error: the counter would leave its range\n'
        continue
      fi
      total=$sum
    fi
    printf '%s\n' "$total"
  done
  [[ -z ${line//[[:space:]]/} ]] || printf 'error: say "add N" (N up to 9 digits) or "get"\n'
}

answer_user() {
  local line left=$chars_max
  while IFS= read -r -n $((left + 1)) line <&"$1" || [[ -n $line ]]; do
    if (((left -= ${#line} + 1) < 0)); then
      printf 'error: more than %d characters in one ledger: send the rest again\n' "$chars_max" >&"$2"
      return
    fi
    answer_line "$line" >&"$2"
  done
}

# The list on standard input has one value to a line; the users come last, each followed by two numbers.
in_users=
input=
while IFS= read -r entry; do
  if [[ -z $in_users ]]; then
    [[ $entry == ' "user": {'* ]] && in_users=yes
  elif [[ $entry =~ ^\ +([0-9]+),?$ ]]; then
    if [[ -z $input ]]; then
      input=${BASH_REMATCH[1]}
    else
      answer_user "$input" "${BASH_REMATCH[1]}"
      input=
    fi
  fi
done

if [[ $total != "$before" ]]; then
  mkdir -p state
  printf '%s\n' "$total" > state/counter
fi
