# Finishes the file system of RabbitMQ.

# The server does not need these files, and each host imports the whole file system.
rm -rf "$root"/usr/share/perl* "$root"/usr/lib/*/perl* "$root"/usr/lib/systemd "$root"/usr/lib/python3* "$root"/usr/bin/python3* \
	"$root"/usr/lib/locale "$root"/usr/share/i18n

echo root:x:0:0:root:/root:/bin/sh >"$root/etc/passwd"
chroot "$root" /bin/busybox --install -s
mkdir -p "$root/var/lib/rabbitmq" "$root/var/log/rabbitmq" "$root/etc/rabbitmq"
