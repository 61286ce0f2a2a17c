import os
import time

from django.core.signals import request_started
from django.core.wsgi import get_wsgi_application


def open_database(**details):
    if os.environ["FAULT"] == "hangs":
        time.sleep(3600)
    if os.environ["FAULT"] == "errors":
        raise RuntimeError("no such table")


os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
request_started.connect(open_database)
application = get_wsgi_application()
