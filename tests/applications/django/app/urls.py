import time

from django.db import connection
from django.http import HttpResponse
from django.templatetags.static import static
from django.urls import path


def page(request):
    return HttpResponse(f'<!doctype html><h1>release @RELEASE@</h1><script src="{static("main.js")}"></script>')


def order(request):
    time.sleep(5)
    with connection.cursor() as cursor:
        cursor.execute("create table if not exists orders (time)")
        cursor.execute("insert into orders values (current_timestamp)")
    return HttpResponse("ordered")


urlpatterns = [
    path("", page),
    path("health", lambda request: HttpResponse("ok")),
    path("order", order),
    path("upload", lambda request: HttpResponse(str(len(request.body)))),
]
