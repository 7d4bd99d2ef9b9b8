# Finishes the file system of Patroni, PostgreSQL, etcd and HAProxy.

# No server needs these files, and each host imports the whole file system.
cd "$root"
rm -rf usr/share/perl* usr/lib/*/perl* usr/lib/*/libperl* usr/lib/systemd usr/lib/llvm-* usr/lib/*/libLLVM* usr/lib/*/libz3* \
	usr/lib/postgresql/*/lib/bitcode usr/lib/postgresql/*/lib/llvmjit* usr/share/i18n usr/share/zoneinfo/right usr/lib/*/gconv

printf '%s\n' root:x:0:0:root:/root:/bin/sh postgres:x:101:101:postgres:/var/lib/postgresql:/bin/sh >etc/passwd
printf '%s\n' root:x:0: postgres:x:101: >etc/group
chroot . /bin/busybox --install -s
mkdir -p usr/local/bin

# The packages are already there, so installing them does nothing.
echo '#!/bin/sh' >usr/local/bin/apt-get
chmod 755 usr/local/bin/apt-get

# Debian's wrapper of psql needs Perl.
for program in usr/lib/postgresql/*/bin/psql; do
	ln -sf "/$program" usr/bin/psql
done

# Unpacked packages have no bytecode, so each container would compile these modules again.
chroot . env -i /usr/bin/python3 -c 'import patroni.api, patroni.config, patroni.dcs.etcd3, patroni.ha, patroni.postgresql'
