#!/bin/sh
# Usage: database.sh serve|check postgres|mariadb|sqlite
#
# "serve" runs a database and a client that commits numbered rows. For each acknowledged row, the client appends
# "NODE NUMBER" to /shared/DATABASE. "check" runs the database's integrity check, and prints "consistent".
set -eu

case $2 in
postgres)
	export POSTGRES_PASSWORD=example PGPASSWORD=example PGUSER=postgres PGOPTIONS='-c jit=off'
	server() {
		# The write-ahead log has its own volume, so the two volumes must fail over to the same moment.
		if [ ! -e "$PGDATA/PG_VERSION" ]; then
			postgres-entrypoint postgres --version
			mv "$PGDATA/pg_wal" /wal/log
			ln -s /wal/log "$PGDATA/pg_wal"
		fi
		exec postgres-entrypoint postgres -c checkpoint_timeout=30s
	}
	sql() { psql -qAt -F ' ' -v ON_ERROR_STOP=1; }
	integrity() { pg_amcheck --install-missing --heapallindexed --parent-check postgres; }
	random='md5(random()::text)'
	;;
mariadb)
	export MARIADB_DATABASE=app MARIADB_USER=app MARIADB_PASSWORD=example
	server() {
		mkdir -p /docker-entrypoint-initdb.d
		: >/docker-entrypoint-initdb.d/empty.sql
		exec mariadb-entrypoint
	}
	sql() { mariadb --no-defaults --unbuffered --skip-column-names app; }
	integrity() { [ "$(echo 'check table ledger, counter extended' | sql | tee /dev/stderr | cut -f4 | sort -u)" = OK ]; }
	random='md5(rand())'
	;;
sqlite)
	server() { exec sleep 86400; }
	sql() { sqlite3 -bail -separator ' ' -cmd '.timeout 60000' /data/app.db; }
	integrity() { [ "$(echo 'pragma integrity_check;' | sql | tee /dev/stderr)" = ok ]; }
	random='hex(randomblob(16))'
	[ -e /data/app.db ] || echo 'pragma journal_mode=wal;' | sql
	;;
esac

transactions() {
	echo "create table if not exists ledger(id int primary key, tag varchar(32) unique, padding text);
		create table if not exists counter as select 0 as n;"
	padding=$(seq -s ' ' 300)
	while :; do
		echo "begin;
			update counter set n = n + 1;
			insert into ledger select n, $random, '$padding' from counter;
			update ledger set tag = $random where id = (select 1000003 % n from counter);
			commit;
			select '$NODE', n from counter;"
		sleep 0.05
	done
}

if [ "$1" = check ]; then
	integrity
	echo "select 'consistent' from counter where n = (select count(*) from ledger) and n = (select max(id) from ledger);" | sql
	exit
fi
{
	until echo 'select 1;' | sql >/dev/null 2>&1; do sleep 0.3; done
	transactions | sql >>"/shared/$2"
} &
server
