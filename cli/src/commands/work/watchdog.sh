# Reads "watch GROUP" and "forget GROUP". At the end of input, kills the groups that are left after $1 seconds.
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
[ "$1" = 0 ] || sleep "$1"
for id in $left; do kill -s KILL -- "$id"; done
