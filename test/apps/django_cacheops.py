"""django-cacheops caches querysets, and invalidates them with scripts that build the names of their keys."""
import json
import os
import sys

import django
from django.conf import settings

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
    CACHEOPS_REDIS=f"redis://:secret@127.0.0.1:{os.environ['REDIS_PORT']}/2",
    CACHEOPS={"auth.group": {"ops": "all", "timeout": 600}},
    DEBUG=True,
)
django.setup()
from django.contrib.auth.models import Group  # noqa: E402  these imports need the settings
from django.core.management import call_command  # noqa: E402
from django.db import connection  # noqa: E402

call_command("migrate", verbosity=0)
group = Group.objects.create(name="first")


def read():
    """Returns the name, and how many queries have reached the database."""
    before = len(connection.queries)
    return [Group.objects.get(pk=group.pk).name, len(connection.queries) - before]


def work(name):
    seen = [read(), read()]
    group.name = name
    group.save()
    return seen + [read(), read()]


seen = [work("second")]
print("half", flush=True)
sys.stdin.readline()
seen.append(work("third"))
print(json.dumps(seen))
