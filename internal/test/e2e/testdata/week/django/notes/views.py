from django.conf import settings
from django.http import JsonResponse
from django.urls import path
from django.views.static import serve

from . import tasks
from .models import Note


def notes(request):
    if request.method == "POST":
        note, _ = Note.objects.get_or_create(title=request.POST["title"], defaults={"file": request.FILES["file"]})
        tasks.measure.delay(note.title)
    published = Note.objects.filter(published=True).values("title", "file")
    return JsonResponse({"version": settings.VERSION, "notes": list(published)})


urlpatterns = [
    path("", notes),
    path("media/<path:path>", serve, {"document_root": settings.MEDIA_ROOT}),
]
