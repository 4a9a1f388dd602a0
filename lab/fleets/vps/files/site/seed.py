import datetime

from django.contrib.auth import get_user_model
from news.models import NewsIndexPage, NewsPage
from wagtail.models import Site

get_user_model().objects.create_superuser("editor", "editor@example.test", "editor-password")
site = Site.objects.get()
site.hostname, site.port = "www.example.test", 443
site.save()
index = site.root_page.add_child(instance=NewsIndexPage(title="News", slug="news"))
for n in range(1, 61):
    day = datetime.date(2026, 1, 1) + datetime.timedelta(days=n)
    index.add_child(
        instance=NewsPage(
            title=f"Report {n} about bread and water",
            slug=f"report-{n}",
            date=day,
            body="<p>" + "Bread costs more again. " * 80 + "</p>",
        )
    )
