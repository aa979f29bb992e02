# insert_recipe.sh RECIPE LINE [FILE] prints a definition with the file $EXAMPLES/RECIPE inserted before the first line that
# begins with LINE. Backups go to the directory $BACKUPS, and a restore loads the newest backup there.
awk -v at="$2" -v block="$EXAMPLES/$1" '
  { text = $0; sub(/^ */, "", text) }
  index(text, at) == 1 && !lines { while ((getline line <block) > 0) { print line; lines++ } }
  { print }
  END { if (!lines) print "the block " block " or the line " at " is missing" }' "${3:--}" |
  sed -e "s,/srv/backup/[a-z-]*/2026[^\" ]*,$BACKUPS/$(ls "$BACKUPS" | grep '^2' | tail -n 1)," -e "s,/srv/backup/[a-z-]*,$BACKUPS,"
