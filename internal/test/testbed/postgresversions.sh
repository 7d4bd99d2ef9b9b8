# Finishes the file system of one major version of PostgreSQL.

# The server does not need these files, and the host imports the whole file system.
cd "$root"
rm -rf usr/share/perl* usr/lib/*/perl* usr/lib/*/libperl* usr/lib/systemd usr/lib/llvm-* usr/lib/*/libLLVM* usr/lib/*/libz3* \
	usr/lib/postgresql/*/lib/bitcode usr/lib/postgresql/*/lib/llvmjit* usr/share/i18n usr/share/zoneinfo/right usr/lib/*/gconv

printf '%s\n' root:x:0:0:root:/root:/bin/sh postgres:x:101:101:postgres:/var/lib/postgresql:/bin/sh >etc/passwd
printf '%s\n' root:x:0: postgres:x:101: >etc/group
chroot . /bin/busybox --install -s
mkdir -p usr/local/bin var/run/postgresql var/lib/postgresql
chown 101:101 var/run/postgresql var/lib/postgresql

# Debian's wrappers of these programs need Perl.
for program in usr/lib/postgresql/*/bin/*; do
	ln -s "/$program" usr/local/bin/
done

# As in the official image, the first start creates a user and a database, unless it finds data at the former path.
cat >usr/local/bin/postgres-entrypoint <<'END'
#!/bin/sh
set -eu
[ "$1" = postgres ] || exec "$@"
as="setpriv --reuid=postgres --regid=postgres --clear-groups"
mkdir -p "$PGDATA"
chown postgres:postgres "$PGDATA"
chmod 700 "$PGDATA"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
	if [ -s /var/lib/postgresql/data/PG_VERSION ]; then
		echo "there appears to be PostgreSQL data in: /var/lib/postgresql/data" >&2
		exit 1
	fi
	$as initdb --username="$POSTGRES_USER" --locale=C --encoding=UTF8 --auth=trust --no-sync >/dev/null
	echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
	echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
	printf '%s\n' "ALTER USER $POSTGRES_USER PASSWORD '$POSTGRES_PASSWORD'" "CREATE DATABASE $POSTGRES_DB" |
		$as postgres --single -c exit_on_error=on postgres >/dev/null
fi
exec $as "$@"
END
chmod 755 usr/local/bin/postgres-entrypoint
