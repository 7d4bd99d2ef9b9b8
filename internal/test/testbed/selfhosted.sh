# Finishes the file system of WordPress, Redmine, MariaDB, PostgreSQL and RabbitMQ. The entrypoints and the
# configuration are in the folder selfhosted, which becomes a layer of its own.

# No server needs these files, and each host pulls the whole file system.
cd "$root"
rm -rf usr/share/perl* usr/lib/*/perl* usr/lib/*/libperl* usr/bin/perl* usr/lib/python3* usr/bin/python3* usr/lib/systemd \
	usr/lib/llvm-* usr/lib/*/libLLVM* usr/lib/*/libz3* usr/lib/postgresql/*/lib/bitcode usr/lib/postgresql/*/lib/llvmjit* \
	usr/lib/galera usr/bin/aria_* usr/bin/myisam* usr/share/i18n usr/share/zoneinfo/right usr/lib/file usr/lib/*/ImageMagick* \
	usr/lib/*/libMagick* usr/share/fonts usr/share/icons usr/share/X11 var/lib/wordpress
for program in binlog upgrade slap import show conv plugin tzinfo-to-sql waitpid; do
	rm "usr/bin/mariadb-$program"
done
rm usr/bin/perror usr/bin/innochecksum usr/bin/resolve_stack_dump usr/bin/replace usr/bin/mariadbd-safe-helper

cat >etc/passwd <<END
root:x:0:0:root:/root:/bin/sh
www-data:x:33:33:www-data:/var/www:/bin/sh
mysql:x:999:999:mysql:/var/lib/mysql:/bin/sh
postgres:x:998:998:postgres:/var/lib/postgresql:/bin/sh
rabbitmq:x:997:997:rabbitmq:/var/lib/rabbitmq:/bin/sh
redmine:x:996:996:redmine:/usr/src/redmine:/bin/sh
END
awk -F : '{ print $1 ":x:" $4 ":" }' etc/passwd >etc/group
chroot . /bin/busybox --install -s
mkdir -p usr/local/bin usr/src var/www/html var/lib/mysql var/lib/postgresql/data var/lib/rabbitmq var/log/rabbitmq etc/rabbitmq
chown -R 997:997 var/lib/rabbitmq var/log/rabbitmq

# Debian's wrappers of these programs need Perl or su.
for program in usr/lib/postgresql/*/bin/* usr/lib/rabbitmq/bin/rabbitmq*; do
	ln -s "/$program" usr/local/bin/
done
for program in usr/bin/php?.*; do
	ln -s "/$program" usr/local/bin/php
done
for module in usr/lib/apache2/modules/libphp?*.so; do
	ln -s "/$module" usr/lib/apache2/modules/libphp.so
done
for dir in etc/php/*/apache2 etc/php/*/cli; do
	printf 'extension=%s\n' mysqlnd mysqli ctype iconv fileinfo tokenizer >"$dir/php.ini"
	echo zend_extension=opcache >>"$dir/php.ini"
done

# The public images have the applications in /usr/src, without Debian's links to other packages.
rm usr/share/wordpress/.htaccess usr/share/wordpress/wp-config.php usr/share/wordpress/wp-includes/certificates/ca-bundle.crt
rm usr/share/redmine/Gemfile.lock usr/share/redmine/instances usr/share/redmine/config/database.yml
for app in wordpress redmine; do
	chroot . cp -RL "/usr/share/$app" /usr/src/
	rm -r "usr/share/$app"
done
ln -s ../src/redmine usr/share/redmine

cd usr/src/redmine
mkdir -p files log tmp/pdf tmp/pids public/plugin_assets plugins
cat >config/database.yml <<END
production:
  adapter: postgresql
  host: <%= ENV["REDMINE_DB_POSTGRES"] %>
  database: <%= ENV["REDMINE_DB_DATABASE"] %>
  username: <%= ENV["REDMINE_DB_USERNAME"] %>
  password: <%= ENV["REDMINE_DB_PASSWORD"] %>
END
# Without an instance, Debian's Redmine keeps its files where the public image has them.
sed -i "s/ || 'default'$//" lib/redmine/multi_tenancy.rb
sed -i '/^group :test/,/^end/d' Gemfile
echo 'gem "puma"' >Gemfile.local
chroot "$root" env -i PATH=/usr/bin HOME=/tmp sh -c 'cd /usr/src/redmine && bundle install --local --quiet'
chown -R 996:996 .
