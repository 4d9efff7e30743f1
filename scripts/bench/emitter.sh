#!/bin/bash
# Emits each line of its users as an event, and answers with the line.
input=
while IFS= read -r entry; do
  [[ $entry =~ ^\ \"events\":\ ([0-9]+) ]] && events=${BASH_REMATCH[1]}
  [[ $entry == ' "user": {'* ]] && users=yes
  [[ -n ${users-} && $entry =~ ^\ +([0-9]+),?$ ]] || continue
  if [[ -z $input ]]; then
    input=${BASH_REMATCH[1]}
    continue
  fi
  while IFS= read -r line; do
    echo "$line" >&"$events"
    echo "$line" >&"${BASH_REMATCH[1]}"
  done <&"$input"
  input=
done
exit 0
