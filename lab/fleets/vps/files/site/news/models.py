import json
import urllib.request

from django.db import models
from wagtail.admin.panels import FieldPanel
from wagtail.fields import RichTextField
from wagtail.models import Page


def rates():
    """Return today's exchange rates. The call has no timeout on purpose: a scenario relies on that."""
    try:
        with urllib.request.urlopen("http://bank.example.test:8099/rates") as answer:
            return json.load(answer)
    except OSError:
        return {}


class NewsIndexPage(Page):
    def get_context(self, request):
        return super().get_context(request) | {
            "items": NewsPage.objects.live().descendant_of(self).order_by("-date")[:10]
        }


class NewsPage(Page):
    date = models.DateField()
    body = RichTextField(blank=True)
    views = models.IntegerField(default=0)
    content_panels = [*Page.content_panels, FieldPanel("date"), FieldPanel("body")]

    def get_context(self, request):
        return super().get_context(request) | {"rates": rates()}

    def serve(self, request, *args, **kwargs):
        from .tasks import count_view

        count_view.delay(self.pk)
        return super().serve(request, *args, **kwargs)
