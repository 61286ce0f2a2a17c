import os

import django
from django.db import close_old_connections

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()

from shop.models import Order


def release():
    return @RELEASE@


def add():
    close_old_connections()
    Order.objects.create(note_@RELEASE@="urgent")


def count():
    close_old_connections()
    return len(Order.objects.all())
