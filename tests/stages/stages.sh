# shellcheck shell=bash
# Runs named stages, and remembers their results so that a run can be resumed. The stage NAME is the
# caller's function stage_NAME.
#
#   source stages.sh DIRECTORY

results=$1
# The stages that this run still has to finish, their processes, and those that an earlier run passed.
declare -A due=() pids=() earlier=()
finished=()

stop_stages() {
  local pid
  for pid in "${pids[@]}"; do kill -- "-$pid" 2>/dev/null; done
}
trap stop_stages EXIT
trap 'exit 130' INT TERM HUP

# Starts a new run of these stages.
begin() {
  local name
  for name in "$@"; do
    declare -F -- "stage_$name" >/dev/null || { echo "unknown stage \`$name\`; --help lists them" >&2; exit 2; }
    due[$name]=1
  done
  rm -rf "$results"
  mkdir -p "$results" || exit
  printf '%s\n' "$@" >"$results/selected"
}

resume() {
  local name
  [ -f "$results/selected" ] || { echo "there is no run to resume" >&2; exit 2; }
  while read -r name; do
    if has_passed "$name"; then earlier[$name]=1; else due[$name]=1; fi
  done <"$results/selected"
}

# Makes the first stage due if one of the others is.
require() {
  local name
  for name in "${@:2}"; do
    [ -z "${due[$name]:-}" ] || { due[$1]=1; unset "earlier[$1]"; }
  done
}

has_passed() { grep --quiet --no-messages '^passed' "$results/$1.result"; }

perform() {
  local began=$SECONDS result=passed
  ("stage_$1") || result=FAILED
  if [ "${CI:-}" = true ] && grep --quiet '^SKIPPED' "$results/$1.log"; then
    echo "CI=true allows no skipped test"
    result=FAILED
  fi
  echo "$result $((SECONDS - began))" >"$results/$1.result"
}

# Starts those of the stages that are due, each in a process group of its own.
start() {
  local name
  for name in "$@"; do
    [[ -n ${due[$name]:-} && -z ${pids[$name]:-} ]] || continue
    echo "FAILED 0" >"$results/$name.result"
    : >"$results/$name.log"
    set -m
    perform "$name" >>"$results/$name.log" 2>&1 </dev/null &
    set +m
    pids[$name]=$!
  done
}

# Runs or awaits these stages in turn, and prints their output.
run() {
  local name
  for name in "$@"; do
    [ -z "${due[$name]:-}${earlier[$name]:-}" ] || finished+=("$name")
    [ -n "${due[$name]:-}" ] || continue
    start "$name"
    printf '\n== %s\n' "$name"
    # Unlike a command in the foreground, `wait` lets a signal's trap run at once.
    tail --pid="${pids[$name]}" --sleep-interval=0.2 --lines=+1 --follow "$results/$name.log" &
    wait $!
    unset "pids[$name]"
  done
}

# Adds up one figure of the lines `test result: ok. 19 passed; 0 failed`.
count() { # stage, word
  grep -a '^test result:' "$results/$1.log" | grep -oE "[0-9]+ $2" | awk '{ n += $1 } END { print n + 0 }'
}

# Prints the failures again, the table and the totals. Fails unless every stage has passed.
summarize() {
  local name result seconds own passed=0 failed=0 skipped=0 table=()
  for name in "${finished[@]}"; do
    local log=$results/$name.log
    read -r result seconds <"$results/$name.result"
    own=$(count "$name" failed)
    if ! has_passed "$name"; then
      own=$((own > 0 ? own : 1))
      grep -a -A 8 "panicked at" "$log" | cut -c 1-400 | head -n 200
      grep -aE '^ +(FAIL|TIMEOUT|SIG[A-Z]+) \[|^FAILED | FAILED$' "$log" | sort -u
    fi
    grep -a '^SKIPPED' "$log" | sort | uniq -c
    passed=$((passed + $(count "$name" passed))) failed=$((failed + own))
    skipped=$((skipped + $(grep -ac '^SKIPPED' "$log")))
    table+=("$name" "$seconds" "$result${earlier[$name]:+ in an earlier run}")
  done
  echo
  printf '%-10s %7s  %s\n' stage seconds result "${table[@]}" total "$SECONDS" "some stages overlap"
  printf '\n%s passed, %s failed' "$passed" "$failed"
  [ "$skipped" = 0 ] || printf ', %s skipped' "$skipped"
  echo
  [ "$failed" = 0 ]
}
