# Reads "watch GROUP" and "forget GROUP". At the end of input, kills the groups that are left after $1 seconds,
# and any that the descendants of their leaders have started.
trap '' HUP INT QUIT TERM
set -f
while read -r verb id; do
  case $verb in
    watch) eval "group_$id=" ;;
    forget) unset "group_$id" ;;
  esac
done
left=
for variable in $(set); do
  case $variable in
    group_[0-9]*=*) variable=${variable#group_}; left="$left -${variable%%=*}" ;;
  esac
done
[ -n "$left" ] || exit 0
set +f
add_descendants() {
  for list in /proc/"$1"/task/*/children; do
    children=
    read -r children <"$list"
    for child in $children; do
      left="$left -$child"
      add_descendants "$child"
    done
  done
}
for id in $left; do add_descendants "${id#-}"; done
[ "$1" = 0 ] || sleep "$1"
for id in $left; do kill -s KILL -- "$id"; done
