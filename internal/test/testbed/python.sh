# Finishes the file system of Python with Django, Celery and Gunicorn.

cd "$root"
rm -rf usr/share/perl* usr/share/zoneinfo/right usr/lib/*/gconv usr/lib/python3/dist-packages/django/contrib/gis
find usr/lib/python3/dist-packages/django -path '*/locale/*' -type d -name LC_MESSAGES ! -path '*/en/*' -prune -exec rm -r {} +
echo root:x:0:0:root:/root:/bin/sh >etc/passwd
chroot . /bin/busybox --install -s
ln -s python3 usr/bin/python

# Unpacked packages have no bytecode, so each container would compile these modules again.
chroot . env -i /usr/bin/python3 -c '
import celery.apps.beat, celery.apps.worker, celery.bin.celery, celery.concurrency.prefork, celery.fixups.django
import celery.worker.consumer, kombu.transport.pyamqp, gunicorn.app.wsgiapp, gunicorn.workers.sync
import django.core.management.commands.migrate, django.core.wsgi, django.db.backends.postgresql.base, django.test
'
