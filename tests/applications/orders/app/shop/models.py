from django.db import models


class Order(models.Model):
    note_@RELEASE@ = models.TextField(null=True)
