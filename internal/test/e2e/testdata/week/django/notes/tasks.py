from celery import Celery
from django.apps import apps

app = Celery("notes")
app.conf.beat_schedule = {"publish": {"task": "notes.tasks.publish", "schedule": 3}}


@app.task
def measure(title):
    note = apps.get_model("notes.Note").objects.get(title=title)
    note.size = note.file.size
    note.save(update_fields=["size"])


@app.task
def publish():
    apps.get_model("notes.Note").objects.filter(published=False, size__isnull=False).update(published=True)
