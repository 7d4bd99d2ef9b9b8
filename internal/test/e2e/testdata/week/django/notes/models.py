from django.db import models


class Note(models.Model):
    title = models.TextField(unique=True)
    file = models.FileField()
    # The worker sets the size, and then the scheduler's task publishes the note.
    size = models.IntegerField(null=True)
    published = models.BooleanField(default=False)
