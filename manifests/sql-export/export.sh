#!/bin/sh
# Exports a cohort from PostgreSQL as CSV: export.sh QUERY_FILE TARGET_FILE
# The connection comes from libpq's variables, such as PGHOST, PGUSER and PGPASSWORD.
# TARGET_FILE is replaced only by a complete export with at least MINIMUM_ROWS rows (default: 1).
set -eu
query=$(tr -d '\r' < "$1")
byte_order_mark=$(printf '\357\273\277')
query=${query#"$byte_order_mark"}
target=$2
minimum=${MINIMUM_ROWS:-1}

# Hanse's readers skip hidden files. In the same directory, the rename is atomic.
directory=$(dirname "$target")
partial="$directory/.export.partial"
exec 9> "$directory/.export.lock"
flock --nonblock 9 || { echo "another export is running; try again later" >&2; exit 1; }
trap 'rm -f "$partial"' EXIT
trap 'exit 1' HUP INT TERM

# libpq's default accepts any server, even without TLS. PGSSLMODE=disable or require opts out of the check.
if [ -z "${PGSSLMODE:-}" ]; then
    export PGSSLMODE=verify-full
    # The server's CA is in the Job's Secret, in libpq's usual file, or among the public ones.
    for authorities in /tls/ca.crt "${HOME:-}/.postgresql/root.crt" /etc/ssl/certs/ca-certificates.crt; do
        [ ! -r "$authorities" ] || export PGSSLROOTCERT="${PGSSLROOTCERT:-$authorities}"
    done
fi

# The same rows then give the same bytes, whatever the server's settings are.
export PGTZ=UTC PGDATESTYLE=ISO PGCLIENTENCODING=UTF8
# COPY takes a query without its semicolon. Only the server can tell that one from a semicolon in a string or a
# comment, so the script prepares the statement and reads back its text.
copy() {
    psql --no-psqlrc --no-password --quiet --set ON_ERROR_STOP=1 --set "query=$query" --set "file=$partial" <<'END'
BEGIN READ ONLY;
PREPARE cohort AS :query
;
SELECT rtrim(substr(statement, length('PREPARE cohort AS ')), ';') AS statement
FROM pg_prepared_statements WHERE name = 'cohort' \gset
DEALLOCATE cohort;
COPY (:statement
) TO STDOUT WITH (FORMAT csv, HEADER) \g :file
\echo :ROW_COUNT
COMMIT;
END
}
rows=$(copy) || { echo "the export has failed; $target is unchanged" >&2; exit 1; }
case $rows in *[!0-9]*)
    echo "$1 has more than one statement; $target is unchanged" >&2; exit 1;;
esac
[ "$rows" -ge "$minimum" ] ||
    { echo "the query gave $rows rows, and MINIMUM_ROWS is $minimum; $target is unchanged" >&2; exit 1; }

sync "$partial"
mv "$partial" "$target"
echo "$target has $rows rows"
