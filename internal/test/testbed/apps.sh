# Finishes the file system of PHP, MariaDB, Python, HAProxy, Mosquitto and Prometheus.

# No server needs these files, and each host imports the whole file system.
rm -rf "$root"/usr/share/perl* "$root"/usr/lib/*/perl* "$root"/usr/lib/systemd "$root"/usr/lib/galera \
	"$root"/usr/share/javascript "$root"/usr/bin/promtool "$root"/usr/bin/aria_* "$root"/usr/bin/myisam*
find "$root/usr/bin" -name 'mariadb-*' ! -name mariadb-install-db ! -name mariadb-admin -delete

cat >"$root/etc/passwd" <<EOF
root:x:0:0:root:/root:/bin/sh
www-data:x:33:33:www-data:/var/www:/bin/sh
mysql:x:999:999:mysql:/var/lib/mysql:/bin/sh
mosquitto:x:1883:1883:mosquitto:/mosquitto:/bin/sh
nobody:x:65534:65534:nobody:/:/bin/sh
EOF
cat >"$root/etc/group" <<EOF
root:x:0:
www-data:x:33:
mysql:x:999:
mosquitto:x:1883:
nogroup:x:65534:
EOF
chroot "$root" /bin/busybox --install -s
mkdir -p "$root/usr/local/bin" "$root/mosquitto/data" "$root/prometheus" "$root/var/lib/mysql"
chown 1883:1883 "$root/mosquitto/data"
chown 65534:65534 "$root/prometheus"

# Debian's installation would enable the extensions, and name the program without its version.
for program in "$root"/usr/sbin/php-fpm?*; do
	ln -s "${program#"$root"}" "$root/usr/local/bin/php-fpm"
done
for dir in "$root"/etc/php/*/fpm; do
	printf 'extension=%s\n' mysqlnd pdo pdo_mysql >"$dir/php.ini"
done
cat >"$root/etc/php-fpm.conf" <<EOF
[global]
error_log = /proc/self/fd/2
[www]
user = www-data
listen = 9000
pm = static
pm.max_children = 2
clear_env = no
EOF

# As in the public image, the first start creates a database and its user, and runs the initialization scripts.
cat >"$root/usr/local/bin/mariadb-entrypoint" <<'EOF'
#!/bin/sh
set -eu
options="--no-defaults --user=mysql --datadir=/var/lib/mysql --innodb-log-file-size=8M --skip-name-resolve"
mkdir -p /run/mysqld
chown mysql:mysql /run/mysqld /var/lib/mysql
: >/tmp/init.sql
if [ ! -d /var/lib/mysql/mysql ]; then
	mariadb-install-db $options --skip-test-db >/dev/null
	cat - /docker-entrypoint-initdb.d/*.sql >/tmp/init.sql <<SQL
CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';
USE $MARIADB_DATABASE;
SQL
fi
exec mariadbd $options --init-file=/tmp/init.sql
EOF
chmod 755 "$root/usr/local/bin/mariadb-entrypoint"
