# Runs PgBouncer in front of a private server, and outlives the program that asked for it, so
# that the pooler and its directory are gone also when that program was killed.
#
#     sh -c SCRIPT awa-devpg DIRECTORY SERVER-DIRECTORY SERVER-PORT PORT POOL-SIZE POOL-MODE
#
# Standard input is a pipe whose other end only the program holds: its end of file means "stop".
# Standard output takes the line `ready`, or why PgBouncer did not start.

directory=$1 server_directory=$2 server_port=$3 port=$4 pool_size=$5 pool_mode=$6

# Signals for the program's process group or session are not for us: we leave at end of file.
trap '' HUP INT QUIT TERM PIPE
umask 077
# Debian has it where ordinary users don't look.
PATH=$PATH:/usr/sbin:/usr/local/sbin:/sbin

if ! command -v pgbouncer >/dev/null; then
    echo "it is not installed: \`apt-get install pgbouncer\` (Debian, Ubuntu), \`brew install pgbouncer\` (macOS)"
    exit 1
fi
mkdir "$directory" 2>&1 || exit 1
echo '"postgres" ""' >"$directory/users"
# Clients are not told of server connections, and a server connection is not reset between two of them: so it
# is where transactions are pooled. Server connections that nobody uses are closed soon, for tests that wait until a
# database has no sessions. sqlx sends `extra_float_digits`, which PgBouncer rejects by default.
cat >"$directory/pgbouncer.ini" <<end
[databases]
* = host='$server_directory' port=$server_port
[pgbouncer]
pool_mode = $pool_mode
default_pool_size = $pool_size
ignore_startup_parameters = extra_float_digits
max_client_conn = 1000
server_idle_timeout = 2
listen_port = $port
unix_socket_dir = $directory
auth_type = trust
auth_file = $directory/users
pidfile = $directory/pid
end
(
    trap - HUP INT QUIT TERM PIPE
    exec pgbouncer "$directory/pgbouncer.ini" </dev/null >>"$directory/log" 2>&1
) &
pooler=$!

# Up to a minute on a machine that has much else to do.
looks=3000
until [ -S "$directory/.s.PGSQL.$port" ]; do
    looks=$((looks - 1))
    if [ "$looks" = 0 ] || ! kill -0 "$pooler" 2>/dev/null; then
        echo "it ended, or did not listen in time. It said:"
        cat "$directory/log"
        kill -KILL "$pooler" 2>/dev/null
        rm -rf "$directory"
        exit 1
    fi
    sleep 0.02 2>/dev/null || sleep 1
done
echo ready
exec >/dev/null

read -r _
# At once: clients and transactions are not waited for.
kill -KILL "$pooler" 2>/dev/null
wait "$pooler" 2>/dev/null
rm -rf "$directory"
