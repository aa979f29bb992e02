# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Writes another value for each of the server's settings to the file result. The variable pass is up or down.

# list_IMAGE prints NAME|VALUE|CHOICES|MINIMUM|MAXIMUM. A number has no choices.
list_postgres() {
  client 0 "SELECT name, setting, CASE vartype WHEN 'bool' THEN 'off,on' ELSE array_to_string(enumvals, ',') END, min_val, max_val
    FROM pg_settings WHERE context <> 'internal' AND vartype IN ('bool', 'enum', 'integer')"
}

list_mariadb() {
  as_root 0 "SELECT CONCAT_WS('|', LOWER(variable_name), global_value, IFNULL(enum_value_list, ''), numeric_min_value, numeric_max_value)
    FROM information_schema.SYSTEM_VARIABLES WHERE command_line_argument IS NOT NULL AND global_value IS NOT NULL
      AND variable_type RLIKE 'BOOLEAN|ENUM|INT' ORDER BY 1"
  as_root 0 "SELECT CONCAT(LOWER(variable_name), '||,NOT SQL') FROM information_schema.SYSTEM_VARIABLES WHERE variable_name RLIKE '^init_'"
}

# Redis names the choices only when it refuses a value. A second, invalid setting keeps it from accepting the first.
list_redis() {
  local name value answer
  cli 0 CONFIG GET '*' | paste - - | sort | grep -vE '^[^[:space:]]*(slave|ziplist)|^lua-time' | while read -r name value; do
    [[ $value =~ ^[a-z0-9-]+$ ]] || continue
    if [[ $value =~ ^-?[0-9]+$ ]]; then
      echo "$name|$value||0|$((1 << 40))"
      continue
    fi

    answer=$(cli 0 CONFIG SET "$name" '?' hz '?' 2>&1) || true
    if [[ $answer =~ following:\ (.*) ]]; then
      echo "$name|$value|${BASH_REMATCH[1]// /}"
    elif [[ $value = yes || $value = no ]]; then
      echo "$name|$value|no,yes"
    fi
  done
}

start_set
# A plus sign stands for a space. A number that is off by default gets a moderate value.
"list_$image" | awk -F'|' -v pass="$pass" '
  $3 != "" {
    count = split($3, choices, ",")
    for (at = count; at > 1 && choices[at] != $2; at--) {}
    if (pass == "up") print $1 "=" choices[at % count + 1]
    else if (count > 2) print $1 "=" choices[(at + count - 2) % count + 1]
  }
  $3 == "" && $1 ~ /conn|client|repl|slave|master|standby|wal_|binlog|relay|gtid|net_|tcp|timeout|auth|packet|password|back_?log|worker/ && $1 !~ /port$/ {
    value = pass == "up" ? ($2 > 0 ? $2 * 2 : 1000) : ($2 > 0 ? int($2 / 2) : 4)
    if (value > $5 + 0) value = $5
    if (value < $4 + 0) value = $4
    if (value != $2 && value < 2 ^ 53) printf "%s=%.0f\n", $1, value
  }' | tr ' ' + >result
