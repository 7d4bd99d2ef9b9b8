# Finishes the file system of the servers that containers are made of.

# What no server needs to run. The just-in-time compiler of PostgreSQL alone is as
# large as all the rest.
rm -rf "$root"/usr/share/perl* "$root"/usr/lib/llvm-* "$root"/usr/lib/*/libLLVM* \
	"$root"/usr/lib/*/perl* "$root"/usr/lib/systemd "$root"/usr/lib/postgresql/*/lib/bitcode \
	"$root"/usr/lib/postgresql/*/lib/llvmjit* "$root"/usr/lib/*/libz3* \
	"$root"/usr/share/i18n "$root"/usr/share/zoneinfo/right

mkdir -p "$root/var/log/nginx" "$root/usr/local/bin"
cat >"$root/etc/passwd" <<EOF
root:x:0:0:root:/root:/bin/sh
www-data:x:33:33:www-data:/var/www:/bin/sh
redis:x:100:100:redis:/var/lib/redis:/bin/sh
postgres:x:101:101:postgres:/var/lib/postgresql:/bin/sh
nobody:x:65534:65534:nobody:/:/bin/sh
EOF
cat >"$root/etc/group" <<EOF
root:x:0:
www-data:x:33:
redis:x:100:
postgres:x:101:
nogroup:x:65534:
EOF
chroot "$root" /bin/busybox --install -s
for program in "$root"/usr/lib/postgresql/*/bin/*; do
	ln -sf "${program#"$root"}" "$root/usr/local/bin/${program##*/}"
done
# A database is made where there is none yet. Its users need the password.
cat >"$root/usr/local/bin/postgres-entrypoint" <<'EOF'
#!/bin/sh
set -eu
[ "$1" = postgres ] || exec "$@"
as="setpriv --reuid=postgres --regid=postgres --clear-groups"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
	mkdir -p "$PGDATA" && chown postgres:postgres "$PGDATA" && chmod 700 "$PGDATA"
	echo "${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}" >/tmp/password && chown postgres /tmp/password
	$as initdb --locale=C --encoding=UTF8 --auth=scram-sha-256 --pwfile=/tmp/password --no-sync >/dev/null
	rm /tmp/password
	echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
	# As in the public image, these scripts run only for a new database. A blank line ends each statement.
	for script in /docker-entrypoint-initdb.d/*.sql; do
		[ ! -f "$script" ] || $as postgres --single -j -c exit_on_error=on postgres <"$script" >/dev/null
	done
fi
mkdir -p /var/run/postgresql && chown postgres /var/run/postgresql
exec $as "$@" -c "listen_addresses=*" -c "unix_socket_directories=/var/run/postgresql"
EOF
chmod 755 "$root/usr/local/bin/postgres-entrypoint"
# Servers in containers log to where their engine reads.
ln -sf /dev/stdout "$root/var/log/nginx/access.log"
ln -sf /dev/stderr "$root/var/log/nginx/error.log"
rm -f "$root/etc/nginx/sites-enabled/default"
